/* test_work_off.c - a filter and a rotation run on a full disk, and leave the more urgent shares of the ballast. */
#include <walrus/walrus_compress.h>
#include <walrus/walrus_once.h>

#include "scheduling.h"

#include "base/random.h"
#include "store/state/log_state.h"

#define KIB UINT64_C(1024)
#define MIB (1024 * KIB)
#define DISK_BYTES (7 * MIB)
#define BLOCK_BYTES (256 * KIB)
#define LINE_BYTES 1000U
#define BATCH_JOBS 20U

/* A disk that the topic "in" has filled. */
struct backlog {
    struct temp_log *temp;
    struct walrus_topic *input;
    size_t random_bytes; /* of each line; packing removes the rest */
};

static void make_line(const struct backlog *backlog, uint64_t sequence, char line[LINE_BYTES])
{
    memset(line, 'x', LINE_BYTES);
    for (size_t i = 0; i + sizeof(uint64_t) <= backlog->random_bytes; i += sizeof(uint64_t)) {
        const uint64_t word = random_mix(sequence * LINE_BYTES + i) | UINT64_C(0x8080808080808080);
        memcpy(line + i, &word, sizeof(word));
    }
}

/* Returns whether any line has fitted. */
static bool fill(const struct backlog *backlog)
{
    const uint64_t first = info_of(backlog->input).next_sequence;
    uint64_t next = first;
    char line[LINE_BYTES];
    do
        make_line(backlog, next++, line);
    while (walrus_append(backlog->input, line, sizeof(line), 0, NULL, &failure) == WALRUS_OK);
    assert_int_equal(failure.code, WALRUS_E_NO_SPACE);
    return next > first + 1;
}

static struct backlog open_backlog(struct temp_log *temp, enum walrus_retention_mode retention)
{
    memory_disk_knobs(temp->disk)->threads = false;
    temp->options.retention.mode = retention;
    temp->options.block_bytes_max = BLOCK_BYTES;
    temp_limit_disk(temp, temp->options.free_bytes_min + DISK_BYTES);
    temp_log_open(temp);
    return (struct backlog){temp, line_topic(temp, "in"), LINE_BYTES};
}

static struct backlog open_full_backlog(struct temp_log *temp, enum walrus_retention_mode retention)
{
    const struct backlog backlog = open_backlog(temp, retention);
    assert_true(fill(&backlog));
    return backlog;
}

static void close_backlog(const struct backlog *backlog)
{
    walrus_topic_close(backlog->input);
    temp_log_close(backlog->temp);
}

static uint64_t offered_bytes(const struct backlog *backlog, enum ballast_use use)
{
    return ballast_offers(&backlog->temp->log->room.ballast, use);
}

/*
 * Finishes the jobs up to `end`, each with `percent` / 100 copies in "out", until a call fails. With `refills`, a
 * producer takes all that becomes free. `*stored` counts the results.
 */
static enum walrus_code filter(const struct backlog *backlog, struct walrus_cursor *worker, uint64_t end,
                               unsigned percent, bool refills, uint64_t *stored)
{
    const struct walrus_read_limits limits = {.max_entries = BATCH_JOBS, .max_bytes = MIB};
    struct walrus_result results[3 * BATCH_JOBS];
    struct walrus_entries jobs = {0};
    enum walrus_code code = WALRUS_OK;
    for (struct walrus_run run = {0}; code == WALRUS_OK && run.end < end;) {
        OK(walrus_cursor_take_jobs(worker, &limits, 0, NULL, &jobs, NULL, &failure));
        assert_in_range(jobs.count, 1, BATCH_JOBS);
        run = (struct walrus_run){jobs.items[0].sequence, jobs.items[0].sequence + jobs.count};
        const size_t count = jobs.count * percent / 100;
        for (size_t i = 0; i < count; i++)
            results[i] = (struct walrus_result){"out", {jobs.items[i % jobs.count].data, LINE_BYTES}};
        code = walrus_cursor_finish(worker, &run, 1, results, count, &failure);
        *stored += code == WALRUS_OK ? count : 0;
        if (code == WALRUS_OK && refills)
            (void)fill(backlog);
    }
    walrus_entries_free(&jobs);
    return code;
}

/* The first run creates the output and the cursor on the full disk. */
static enum walrus_code run_filter(const struct backlog *backlog, unsigned percent, bool refills)
{
    struct walrus_topic *output = line_topic(backlog->temp, "out");
    struct walrus_cursor *worker = open_cursor(backlog->input, NULL);
    uint64_t stored = info_of(output).next_sequence;
    const enum walrus_code code =
        filter(backlog, worker, info_of(backlog->input).next_sequence, percent, refills, &stored);
    const struct walrus_error error = failure;
    assert_int_equal(info_of(output).next_sequence, stored);
    if (code == WALRUS_OK)
        assert_true(stored * LINE_BYTES > BLOCK_BYTES);
    close_cursor(worker);
    walrus_topic_close(output);
    failure = error;
    return code;
}

/* ---- filters ---- */

static void a_filter_works_its_backlog_off(void **state)
{
    const struct backlog backlog = open_full_backlog(*state, WALRUS_RETAIN_CONSUMED);
    OK(run_filter(&backlog, 80, false));
    assert_true(fill(&backlog));
    close_backlog(&backlog);
}

static void a_producer_cannot_starve_the_filter(void **state)
{
    const struct backlog backlog = open_full_backlog(*state, WALRUS_RETAIN_CONSUMED);
    assert_int_equal(run_filter(&backlog, 50, true), WALRUS_OK);
    close_backlog(&backlog);
}

static void a_filter_packs_its_results_if_its_input_is_packed(void **state)
{
    struct temp_log *temp = *state;
    struct backlog backlog = open_backlog(temp, WALRUS_RETAIN_CONSUMED);
    backlog.random_bytes = LINE_BYTES / 4;
    OK(walrus_compression_set(temp->log, true, &failure));
    for (unsigned i = 0; i < 12 && fill(&backlog); i++) {
        for (struct walrus_packing packing = {0}; !packing.complete;)
            OK(walrus_compress_step(temp->log, NULL, &packing, &failure));
    }
    (void)fill(&backlog);
    OK(run_filter(&backlog, 60, false));
    close_backlog(&backlog);
}

static void results_leave_free_bytes_min(void **state)
{
    struct temp_log *temp = *state;
    temp->options.free_bytes_min = 100 * MIB;
    struct backlog backlog = open_full_backlog(temp, WALRUS_RETAIN_CONSUMED);
    OK(run_filter(&backlog, 50, false));
    FAILS(WALRUS_E_NO_SPACE, (fill(&backlog), run_filter(&backlog, 300, false)));
    assert_in_range(memory_disk_used_bytes(temp->disk), 0, DISK_BYTES + 128 * KIB); /* the queue file may go beyond */
    close_backlog(&backlog);
}

static void the_ballast_grows_into_reserved_space(void **state)
{
    struct temp_log *temp = *state;
    const struct backlog backlog = open_backlog(temp, WALRUS_RETAIN_CONSUMED);
    char line[LINE_BYTES] = {0};
    while (info_of(backlog.input).block_bytes < 4 * MIB || atomic_load(&temp->log->segments.reserved_bytes) < 900 * KIB)
        OK(walrus_append(backlog.input, line, sizeof(line), 0, NULL, &failure));
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    const uint64_t offered_before = offered_bytes(&backlog, BALLAST_FOR_RESULTS);
    for (uint64_t bytes = 0; bytes < 2 * BLOCK_BYTES + 64 * KIB; bytes += LINE_BYTES)
        OK(walrus_append(backlog.input, line, sizeof(line), 0, NULL, &failure));
    assert_true(offered_bytes(&backlog, BALLAST_FOR_RESULTS) > offered_before);
    close_backlog(&backlog);
}

/* ---- work that frees nothing ---- */

static void results_larger_than_their_jobs_leave_the_other_shares(void **state)
{
    const struct backlog backlog = open_full_backlog(*state, WALRUS_RETAIN_CONSUMED);
    FAILS(WALRUS_E_NO_SPACE, run_filter(&backlog, 300, false));
    assert_non_null(strstr(failure.message, "more than the ballast has left"));
    assert_null(strstr(failure.message, "trim"));
    assert_true(offered_bytes(&backlog, BALLAST_FOR_NAME) > 0);

    struct walrus_cursor *worker = open_cursor(backlog.input, NULL);
    OK(filter(&backlog, worker, info_of(backlog.input).next_sequence, 0, false, &(uint64_t){0}));
    close_cursor(worker);
    assert_true(fill(&backlog));
    close_backlog(&backlog);
}

static void results_of_a_topic_that_keeps_its_entries_get_no_ballast(void **state)
{
    const struct backlog backlog = open_full_backlog(*state, WALRUS_RETAIN_ALL);
    FAILS(WALRUS_E_NO_SPACE, run_filter(&backlog, 10, false));
    assert_non_null(strstr(failure.message, "would free no space"));
    assert_true(offered_bytes(&backlog, BALLAST_FOR_RESULTS) > BLOCK_BYTES / 2);
    close_backlog(&backlog);
}

static void a_filter_stops_drawing_far_ahead_of_an_unfinished_job(void **state)
{
    const struct backlog backlog = open_full_backlog(*state, WALRUS_RETAIN_CONSUMED);
    struct walrus_cursor *slow = open_cursor(backlog.input, NULL);
    struct walrus_entries job = {0};
    OK(walrus_cursor_take(slow, &(struct walrus_read_limits){.max_entries = 1}, 0, 0, &job, &failure));
    walrus_entries_free(&job);
    FAILS(WALRUS_E_NO_SPACE, run_filter(&backlog, 10, false));
    assert_non_null(strstr(failure.message, "would free no space"));
    acknowledge(slow, 0, 1);
    close_cursor(slow);
    OK(run_filter(&backlog, 10, false));
    close_backlog(&backlog);
}

/* ---- names ---- */

static enum walrus_code create_topic(struct temp_log *temp, unsigned number)
{
    char name[WALRUS_NAME_MAX];
    struct walrus_topic *topic = NULL;
    (void)snprintf(name, sizeof(name), "%0200u", number);
    const enum walrus_code code = walrus_topic_open(temp->log, name, WALRUS_CREATE, NULL, &topic, &failure);
    walrus_topic_close(topic);
    return code;
}

static void a_log_is_rotated_for_the_first_time(void **state)
{
    struct temp_log *temp = *state;
    const struct backlog backlog = open_full_backlog(temp, WALRUS_RETAIN_ALL);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    OK(walrus_topic_rename(temp->log, "in", "in.1", 0, NULL, &failure));
    for (unsigned i = 0; i < 100; i++) /* more than the catalog has written ahead */
        OK(create_topic(temp, i));
    close_backlog(&backlog);
}

static void new_topics_leave_the_other_shares(void **state)
{
    struct temp_log *temp = *state;
    const struct backlog backlog = open_full_backlog(temp, WALRUS_RETAIN_CONSUMED);
    const uint64_t urgent_bytes =
        offered_bytes(&backlog, BALLAST_FOR_REMOVAL) - offered_bytes(&backlog, BALLAST_FOR_NAME);
    for (unsigned i = 0; create_topic(temp, i) == WALRUS_OK; i++)
        continue;
    assert_int_equal(failure.code, WALRUS_E_NO_SPACE);
    assert_true(offered_bytes(&backlog, BALLAST_FOR_REMOVAL) >= urgent_bytes);
    assert_true(offered_bytes(&backlog, BALLAST_FOR_CONSUMER) >= 32 * KIB);
    struct walrus_cursor *worker = open_cursor(backlog.input, NULL);
    OK(filter(&backlog, worker, info_of(backlog.input).next_sequence, 0, false, &(uint64_t){0}));
    close_cursor(worker);
    assert_true(fill(&backlog));
    close_backlog(&backlog);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_filter_works_its_backlog_off),
        LOG_TEST(a_producer_cannot_starve_the_filter),
        LOG_TEST(a_filter_packs_its_results_if_its_input_is_packed),
        LOG_TEST(results_leave_free_bytes_min),
        LOG_TEST(the_ballast_grows_into_reserved_space),
        LOG_TEST(results_larger_than_their_jobs_leave_the_other_shares),
        LOG_TEST(results_of_a_topic_that_keeps_its_entries_get_no_ballast),
        LOG_TEST(a_filter_stops_drawing_far_ahead_of_an_unfinished_job),
        LOG_TEST(a_log_is_rotated_for_the_first_time),
        LOG_TEST(new_topics_leave_the_other_shares),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
