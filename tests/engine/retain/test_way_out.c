/* test_way_out.c - whatever frees space works on a full disk. The disk is the simulated one. */
#include <walrus/walrus_compress.h>

#include "scheduling.h"

#include "base/clock.h"
#include "store/retain/janitor.h"
#include "store/state/log_state.h"

#define KIB UINT64_C(1024)
#define MIB (1024 * KIB)
#define DISK_BYTES (8 * MIB)
#define LINES_MAX 1000U
#define LINE_BYTES 200U
#define NAME_BYTES 16U

/* The test then does the work of the janitor and the packer, so they are always late. */
static void open_without_threads(struct temp_log *temp)
{
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
}

static void close_with_topic(struct temp_log *temp, struct walrus_topic *topic)
{
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Another program takes all that is free. */
static void take_free_space(struct temp_log *temp)
{
    segment_set_unreserve(&temp->log->segments);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
}

static uint64_t ballast_bytes(struct temp_log *temp)
{
    return memory_disk_file_bytes(temp->disk, BALLAST_NAME);
}

static enum walrus_code append_large(struct walrus_topic *topic, unsigned flags)
{
    static char entry[400000];
    payload_fill(entry, sizeof(entry), info_of(topic).next_sequence);
    return walrus_append(topic, entry, sizeof(entry), flags, NULL, &failure);
}

/* Returns the number of entries. */
static uint64_t fill_topic(struct walrus_topic *topic)
{
    while (append_large(topic, 0) == WALRUS_OK)
        continue;
    assert_int_equal(failure.code, WALRUS_E_NO_SPACE);
    return info_of(topic).next_sequence;
}

static struct walrus_topic *open_small_queue(struct temp_log *temp)
{
    temp->options.retention.mode = WALRUS_RETAIN_CONSUMED;
    temp_limit_disk(temp, DISK_BYTES);
    open_without_threads(temp);
    return line_topic(temp, "t");
}

/* ---- appends resume ---- */

static void work_off_and_append(struct temp_log *temp)
{
    const struct walrus_consistency lazy = at_least_once(1000);
    struct walrus_topic *topic = open_small_queue(temp);
    struct walrus_cursor *worker = open_cursor(topic, &lazy);
    uint64_t sequence = 0;
    for (unsigned round = 0; round < 3; round++) {
        for (uint64_t end = fill_topic(topic); sequence < end; sequence++) {
            take_expect(worker, 1, 0, sequence, 1);
            acknowledge(worker, sequence, 1);
        }
        OK(append_large(topic, 0));
    }
    close_cursor(worker);
    close_with_topic(temp, topic);
}

static void a_waiting_worker_does_not_keep_the_disk_full(void **state)
{
    work_off_and_append(*state);
}

static void a_waiting_worker_does_not_keep_a_quota_full(void **state)
{
    struct temp_log *temp = *state;
    memory_disk_knobs(temp->disk)->is_quota = true;
    work_off_and_append(temp);
}

static void a_waiting_worker_does_not_keep_its_topic_at_the_limit(void **state)
{
    struct temp_log *temp = *state;
    temp->options.topic_bytes_max = DISK_BYTES / 4;
    work_off_and_append(temp);
}

/* A crash must repeat the last read, so its entries stay until the reader comes back. */
static void a_reader_frees_its_last_read_only_with_the_next(void **state)
{
    const struct walrus_consistency lazy = at_least_once(1000);
    const struct walrus_read_limits all = {.max_entries = 500, .max_bytes = DISK_BYTES};
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    struct walrus_topic *topic = open_small_queue(temp);
    struct walrus_cursor *reader = open_cursor(topic, &lazy);
    uint64_t count = fill_topic(topic);
    OK(walrus_cursor_read(reader, &all, 0, &entries, &failure));
    assert_int_equal(entries.count, count);
    FAILS(WALRUS_E_NO_SPACE, append_large(topic, 0));
    OK(walrus_cursor_read(reader, &all, 0, &entries, &failure));
    OK(append_large(topic, 0));
    walrus_entries_free(&entries);
    close_cursor(reader);
    close_with_topic(temp, topic);
}

/* The mount appends with WALRUS_NONBLOCK first, and waits only after WALRUS_E_WOULD_BLOCK. */
static void an_append_that_cannot_wait_is_refused_only_if_nothing_is_due(void **state)
{
    const struct walrus_consistency modes[] = {{.mode = WALRUS_STRICTLY_AT_ONCE}, at_least_once(1000)};
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_small_queue(temp);
    uint64_t sequence = 0;
    for (size_t i = 0; i < 2; i++) {
        struct walrus_cursor *worker = open_cursor(topic, &modes[i]);
        uint64_t end = fill_topic(topic);
        FAILS(WALRUS_E_NO_SPACE, append_large(topic, WALRUS_NONBLOCK));
        for (; sequence < end; sequence++) {
            take_expect(worker, 1, 0, sequence, 1);
            acknowledge(worker, sequence, 1);
        }
        FAILS(WALRUS_E_WOULD_BLOCK, append_large(topic, WALRUS_NONBLOCK));
        janitor_look(&temp->log->janitor, clock_realtime_ns());
        OK(append_large(topic, WALRUS_NONBLOCK));
        close_cursor(worker);
    }
    close_with_topic(temp, topic);
}

/* ---- packing ---- */

static enum walrus_code append_lines(struct walrus_topic *topic, size_t count)
{
    static char lines[LINES_MAX][LINE_BYTES];
    struct walrus_slice slices[LINES_MAX];
    uint64_t first = info_of(topic).next_sequence;
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(lines[i], LINE_BYTES, "GET /item/%0180" PRIu64, (first + i) * 7919);
        slices[i] = (struct walrus_slice){lines[i], strlen(lines[i])};
    }
    return walrus_append_batch(topic, slices, count, 0, NULL, &failure);
}

static void fill_and_compress(struct temp_log *temp)
{
    struct walrus_packing packing = {0};
    open_without_threads(temp);
    OK(walrus_compression_set(temp->log, true, &failure));
    struct walrus_topic *topic = line_topic(temp, "t");
    for (size_t count = LINES_MAX; count > 0; count /= 10) {
        while (append_lines(topic, count) == WALRUS_OK)
            continue;
        assert_int_equal(failure.code, WALRUS_E_NO_SPACE);
    }
    while (!packing.complete)
        OK(walrus_compress_step(temp->log, NULL, &packing, &failure));
    assert_in_range(memory_disk_used_bytes(temp->disk), 0, DISK_BYTES / 4);
    OK(append_lines(topic, LINES_MAX));
    close_with_topic(temp, topic);
}

static void a_log_at_free_bytes_min_packs_its_way_out(void **state)
{
    struct temp_log *temp = *state;
    temp->options.free_bytes_min = 100 * MIB;
    temp_limit_disk(temp, temp->options.free_bytes_min + DISK_BYTES);
    fill_and_compress(temp);
}

static void a_log_on_a_full_disk_packs_its_way_out(void **state)
{
    struct temp_log *temp = *state;
    temp_limit_disk(temp, DISK_BYTES);
    fill_and_compress(temp);
}

/* ---- while another program keeps the disk full ---- */

/* Every second job waits, so each acknowledgement needs a record of its own. */
static void a_restart_on_a_full_disk_repeats_no_acknowledged_job(void **state)
{
    enum { JOBS = 2000 };
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    open_without_threads(temp);
    struct jobs jobs = open_jobs(temp, 0);
    for (uint64_t job = 0; job < JOBS; job++)
        append_job(jobs.topic, NULL, job % 2 == 0 ? clock_realtime_ns() + HOUR_NS + job : 0);
    OK(walrus_sync(temp->log, &failure));
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    for (uint64_t job = 1; job < JOBS; job += 2) {
        take_job(jobs.cursor, NULL, job, 1);
        acknowledge(jobs.cursor, job, 1);
    }
    close_jobs(temp, jobs);

    temp_limit_disk(temp, 0);
    jobs = open_jobs(temp, 0);
    OK(walrus_cursor_take(jobs.cursor, &one, 0, 0, &entries, &failure));
    if (entries.count > 0)
        fail_msg("job %" PRIu64 " was acknowledged, and is delivered again", entries.items[0].sequence);
    walrus_entries_free(&entries);
    close_jobs(temp, jobs);
}

#define TOPICS 150U
#define GROUPS 4U

static const char *name_of(unsigned number)
{
    static char name[NAME_BYTES];
    (void)snprintf(name, sizeof(name), "n%u", number);
    return name;
}

static void open_many_topics(struct temp_log *temp)
{
    temp->options.block_bytes_max = 4096;
    open_without_threads(temp);
    for (unsigned i = 0; i < GROUPS; i++)
        OK(walrus_group_create(temp->log, name_of(i), NULL, &failure));
    for (unsigned i = 0; i < TOPICS; i++) {
        struct walrus_topic *topic = line_topic(temp, name_of(i));
        append_keyed(topic, 3000, 2);
        walrus_topic_close(topic);
    }
}

static void consume_trim_and_delete(struct temp_log *temp)
{
    for (unsigned i = 0; i < TOPICS; i++) {
        struct walrus_topic *topic = line_topic(temp, name_of(i));
        for (unsigned group = 0; group < GROUPS; group++) {
            struct walrus_cursor *cursor = NULL;
            take_free_space(temp);
            OK(walrus_cursor_open(topic, name_of(group), NULL, &cursor, &failure));
            OK(walrus_cursor_set(cursor, 1, &failure));
            close_cursor(cursor);
        }
        take_free_space(temp);
        OK(walrus_topic_trim(topic, 2, &failure));
        walrus_topic_close(topic);
    }
    for (unsigned i = 0; i < TOPICS; i++) {
        take_free_space(temp);
        OK(walrus_topic_delete(temp->log, name_of(i), &failure));
    }
    temp_log_close(temp);
}

static void every_group_consumes_every_topic(void **state)
{
    open_many_topics(*state);
    consume_trim_and_delete(*state);
}

static void a_copy_gets_its_ballast_back_with_the_next_open(void **state)
{
    struct temp_log *temp = *state;
    open_many_topics(temp);
    temp_log_close(temp);
    uint64_t size = file_size(temp, BALLAST_NAME);
    file_truncate(temp, BALLAST_NAME, 0);
    file_truncate(temp, BALLAST_NAME, size);
    temp_log_open(temp);
    assert_int_equal(ballast_bytes(temp), size);
    consume_trim_and_delete(temp);
}

/* The daemon shortens it for its control socket. */
static void a_ballast_that_was_shortened_unseen_still_serves(void **state)
{
    struct temp_log *temp = *state;
    open_many_topics(temp);
    file_truncate(temp, BALLAST_NAME, file_size(temp, BALLAST_NAME) - 32 * KIB);
    take_free_space(temp);
    uint64_t held = ballast_bytes(temp);
    struct ballast_draw draw = {&temp->log->room.ballast, BALLAST_FOR_CONSUMER, 4 * KIB, 0};
    assert_true(ballast_retry(&draw, true));
    assert_int_equal(ballast_bytes(temp), held - 4 * KIB);
    assert_false(ballast_retry(&draw, false));
    temp_log_close(temp);
}

static void what_a_write_leaves_is_taken_back_below_free_bytes_min(void **state)
{
    struct temp_log *temp = *state;
    temp->options.free_bytes_min = MIB;
    open_many_topics(temp);
    take_free_space(temp);
    uint64_t whole = ballast_bytes(temp);
    struct ballast_draw draw = {&temp->log->room.ballast, BALLAST_FOR_CONSUMER, 16 * KIB, 0};
    assert_true(ballast_retry(&draw, true));
    assert_int_equal(ballast_bytes(temp), whole - 16 * KIB);
    assert_false(ballast_retry(&draw, false));
    assert_int_equal(ballast_bytes(temp), whole);
    temp_log_close(temp);
}

/* It takes what the ballast has released before the write can, every second time. */
static void win_race(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    uint64_t *seen = context;
    uint64_t truncations = memory_disk_operations(disk, MEMORY_DISK_TRUNCATE);
    if (kind == MEMORY_DISK_WRITE && truncations != *seen && truncations % 2 == 0)
        memory_disk_knobs(disk)->capacity_bytes = memory_disk_used_bytes(disk);
    *seen = truncations;
}

static void a_write_draws_again_if_another_program_was_faster(void **state)
{
    struct temp_log *temp = *state;
    uint64_t seen = 0;
    open_many_topics(temp);
    memory_disk_knobs(temp->disk)->on_operation_context = &seen;
    memory_disk_knobs(temp->disk)->on_operation = win_race;
    consume_trim_and_delete(temp);
    memory_disk_knobs(temp->disk)->on_operation = NULL;
}

static void all_entries_expire(void **state)
{
    struct temp_log *temp = *state;
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, HOUR_NS / 1000000};
    open_without_threads(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    for (unsigned i = 0; i < 4; i++)
        OK(append_large(topic, 0));
    for (unsigned look = 0; look < 2; look++) {
        take_free_space(temp);
        janitor_look(&temp->log->janitor, clock_realtime_ns() + 10 * HOUR_NS);
    }
    assert_int_equal(info_of(topic).first_sequence, 4);
    close_with_topic(temp, topic);
}

/* ---- the ballast ---- */

static void appends_get_only_what_the_ballast_leaves(void **state)
{
    struct temp_log *temp = *state;
    open_many_topics(temp);
    uint64_t whole = ballast_bytes(temp);
    file_truncate(temp, BALLAST_NAME, 0);
    take_free_space(temp);
    temp_log_close(temp);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, name_of(0));
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk) + whole + 64 * KIB);
    static const char entry[3000];
    while (walrus_append(topic, entry, sizeof(entry), 0, NULL, &failure) == WALRUS_OK)
        continue;
    assert_in_range(info_of(topic).next_sequence, 3, 20);
    assert_int_equal(ballast_bytes(temp), whole);
    close_with_topic(temp, topic);
}

static void the_ballast_is_small_beside_the_log(void **state)
{
    struct temp_log *temp = *state;
    open_without_threads(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 100, 100);
    assert_false(file_exists(temp, BALLAST_NAME));
    for (unsigned i = 0; i < 20; i++)
        OK(append_large(topic, 0));
    const uint64_t for_results = ballast_offers(&temp->log->room.ballast, BALLAST_FOR_RESULTS);
    assert_in_range(for_results, 256 * KIB, 768 * KIB);
    assert_in_range(ballast_bytes(temp) - for_results, 64 * KIB, 128 * KIB);
    close_with_topic(temp, topic);
}

static void the_first_worker_of_a_modest_log_finds_its_share(void **state)
{
    struct temp_log *temp = *state;
    open_without_threads(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(append_large(topic, 0));
    OK(append_large(topic, 0));
    close_with_topic(temp, topic);
    assert_in_range(ballast_bytes(temp), 56 * KIB, 64 * KIB);
    temp_log_open(temp);
    take_free_space(temp);
    topic = line_topic(temp, "t");
    struct walrus_cursor *worker = open_cursor(topic, NULL);
    OK(walrus_cursor_set(worker, 1, &failure));
    /* The note of the skipped entry has taken one page. */
    assert_in_range(file_size(temp, NOTES_NAME), 1, 4 * KIB);
    assert_in_range(ballast_offers(&temp->log->room.ballast, BALLAST_FOR_CONSUMER) + 4 * KIB, 56 * KIB, 64 * KIB);
    close_cursor(worker);
    close_with_topic(temp, topic);
}

/* The first take writes the notes, and a job that finishes out of order needs the first queue file. */
static void the_first_worker_of_a_modest_log_finishes_its_jobs(void **state)
{
    static const struct walrus_queue_settings queue = {.job_timeout_ms = 3600000};
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    open_without_threads(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    for (unsigned i = 0; i < 4; i++)
        OK(append_large(topic, 0));
    close_with_topic(temp, topic);
    temp_log_open(temp);
    take_free_space(temp);
    topic = line_topic(temp, "t");
    struct walrus_cursor *worker = open_cursor(topic, NULL);
    for (unsigned i = 0; i < 4; i++)
        OK(walrus_cursor_take_jobs(worker, &(struct walrus_read_limits){.max_entries = 1}, 0, &queue, &entries, NULL,
                                   &failure));
    walrus_entries_free(&entries);
    assert_true(file_exists(temp, NOTES_NAME));
    for (uint64_t sequence = 4; sequence-- > 0;)
        acknowledge(worker, sequence, 1);
    assert_true(file_exists(temp, QUEUE_FILE_NAME));
    close_cursor(worker);
    close_with_topic(temp, topic);
}

/* ---- dead letters ---- */

static void count_failure(const struct walrus_overdue_report *report, void *context)
{
    *(unsigned *)context += report->refusal && report->refusal->code == WALRUS_E_NO_SPACE;
}

/* The first job times out in its last delivery. All later ones are finished, except the second if `holds_second`. */
static struct walrus_cursor *leave_first_job_overdue(struct temp_log *temp, struct walrus_topic *topic,
                                                     bool holds_second)
{
    static const struct walrus_queue_settings once = {
        .job_timeout_ms = 3600000, .max_deliveries = 1, .dead_letter = "dead"};
    uint32_t deliveries = 0;
    OK(walrus_append(topic, "job", 3, 0, NULL, &failure));
    OK(walrus_append(topic, "job", 3, 0, NULL, &failure));
    struct walrus_cursor *worker = open_cursor(topic, NULL);
    struct walrus_entries entries = {0};
    for (uint64_t sequence = 0, end = fill_topic(topic); sequence < end; sequence++) {
        OK(walrus_cursor_take_jobs(worker, &(struct walrus_read_limits){.max_entries = 1}, 0, &once, &entries, NULL,
                                   &failure));
        if (sequence > holds_second)
            acknowledge(worker, sequence, 1);
    }
    walrus_entries_free(&entries);
    take_free_space(temp);
    OK(walrus_cursor_extend(worker, 0, 1, 1, &failure));
    EVENTUALLY(walrus_cursor_deliveries(worker, 0, &deliveries, NULL) == WALRUS_E_RANGE);
    return worker;
}

static void a_dead_letter_that_frees_space_draws_on_the_ballast(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_small_queue(temp);
    struct walrus_cursor *worker = leave_first_job_overdue(temp, topic, false);
    OK(walrus_consumers_expire(temp->log, &failure));
    assert_int_equal(queue_of(topic).dead_letters, 1);
    OK(append_large(topic, 0));
    close_cursor(worker);
    close_with_topic(temp, topic);
}

static void another_dead_letter_waits_and_is_reported_once(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_small_queue(temp);
    struct walrus_cursor *worker = leave_first_job_overdue(temp, topic, true);
    const uint64_t held_bytes = ballast_bytes(temp);
    unsigned failures = 0;
    for (unsigned i = 0; i < 3; i++)
        FAILS(WALRUS_E_NO_SPACE, walrus_consumers_expire_with(temp->log, count_failure, &failures, &failure));
    assert_int_equal(failures, 1);
    assert_int_equal(ballast_bytes(temp), held_bytes);
    close_cursor(worker);
    close_with_topic(temp, topic);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_waiting_worker_does_not_keep_the_disk_full),
        LOG_TEST(a_waiting_worker_does_not_keep_a_quota_full),
        LOG_TEST(a_waiting_worker_does_not_keep_its_topic_at_the_limit),
        LOG_TEST(a_reader_frees_its_last_read_only_with_the_next),
        LOG_TEST(an_append_that_cannot_wait_is_refused_only_if_nothing_is_due),
        LOG_TEST(a_log_at_free_bytes_min_packs_its_way_out),
        LOG_TEST(a_log_on_a_full_disk_packs_its_way_out),
        LOG_TEST(a_restart_on_a_full_disk_repeats_no_acknowledged_job),
        LOG_TEST(every_group_consumes_every_topic),
        LOG_TEST(a_copy_gets_its_ballast_back_with_the_next_open),
        LOG_TEST(a_ballast_that_was_shortened_unseen_still_serves),
        LOG_TEST(what_a_write_leaves_is_taken_back_below_free_bytes_min),
        LOG_TEST(a_write_draws_again_if_another_program_was_faster),
        LOG_TEST(all_entries_expire),
        LOG_TEST(appends_get_only_what_the_ballast_leaves),
        LOG_TEST(the_ballast_is_small_beside_the_log),
        LOG_TEST(the_first_worker_of_a_modest_log_finds_its_share),
        LOG_TEST(the_first_worker_of_a_modest_log_finishes_its_jobs),
        LOG_TEST(a_dead_letter_that_frees_space_draws_on_the_ballast),
        LOG_TEST(another_dead_letter_waits_and_is_reported_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
