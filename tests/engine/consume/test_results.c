/* test_results.c - walrus_cursor_finish(). tests/crash/once_model.h tries all power cuts. */
#include "queueing.h"

#include <pthread.h>

#include <walrus/walrus_jobs.h>
#include <walrus/walrus_metadata.h>
#include <walrus/walrus_once.h>
#include "../../support/short_calls.h"

#define WORKERS 6U

static const struct walrus_result two[] = {{"a", {"result", 6}}, {"b", {"result", 6}}};

/* Durable jobs, and the topics "a" and "b" for their results. */
static struct jobs open_stage(struct temp_log *temp, size_t job_count)
{
    struct jobs jobs = open_jobs(temp, job_count);
    walrus_topic_close(line_topic(temp, "a"));
    walrus_topic_close(line_topic(temp, "b"));
    OK(walrus_sync(temp->log, &failure));
    return jobs;
}

static enum walrus_code finish(struct walrus_cursor *cursor, uint64_t job, const struct walrus_result *results,
                               size_t count, struct walrus_error *error)
{
    return walrus_cursor_finish(cursor, &(struct walrus_run){job, job + 1}, 1, results, count, error);
}

/* Counts the entries "result". */
static uint64_t results_in(struct temp_log *temp, const char *name)
{
    struct walrus_topic *topic = line_topic(temp, name);
    struct walrus_position position = {0};
    struct walrus_entries entries = {0};
    uint64_t count = 0;
    do {
        OK(walrus_read_entries(topic, &position, &(struct walrus_read_limits){.max_bytes = SIZE_MAX}, &entries,
                               &failure));
        for (size_t i = 0; i < entries.count; i++)
            count += entries.items[i].length == 6 && memcmp(entries.items[i].data, "result", 6) == 0;
    } while (entries.count > 0);
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    return count;
}

struct outcome {
    uint64_t unfinished, in_a, in_b;
};

static struct outcome after_power_cut(const struct temp_log *temp, enum memory_crash_mode mode, uint64_t seed)
{
    struct temp_log crashed = {.options = temp->options, .disk = memory_disk_crash_as(temp->disk, seed, mode)};
    struct jobs jobs = open_jobs(&crashed, 0);
    struct outcome outcome = {state_of(jobs.topic).lag_entries, results_in(&crashed, "a"), results_in(&crashed, "b")};
    close_jobs(&crashed, jobs);
    memory_disk_destroy(crashed.disk);
    return outcome;
}

static void assert_durable(const struct temp_log *temp, struct outcome wanted)
{
    const struct outcome outcome = after_power_cut(temp, MEMORY_CRASH_LOSES_ALL, 1);
    assert_int_equal(outcome.unfinished, wanted.unfinished);
    assert_int_equal(outcome.in_a, wanted.in_a);
    assert_int_equal(outcome.in_b, wanted.in_b);
}

static void jobs_and_results_are_durable_on_return(void **state)
{
    const struct walrus_run runs[] = {{1, 3}, {4, 5}};
    struct jobs jobs = open_stage(*state, 5);
    take_expect(jobs.cursor, 5, 0, 0, 5);
    OK(walrus_cursor_finish(jobs.cursor, runs, 2, two, 2, &failure));
    assert_durable(*state, (struct outcome){2, 1, 1});
    OK(finish(jobs.cursor, 3, NULL, 0, &failure));
    assert_durable(*state, (struct outcome){1, 1, 1});
    assert_int_equal(queue_of(jobs.topic).dead_letters, 0);
    close_jobs(*state, jobs);
}

static void a_lost_job_stores_nothing(void **state)
{
    struct jobs jobs = open_stage(*state, 2);
    struct walrus_cursor *other = open_cursor(jobs.topic, &strict);
    FAILS(WALRUS_E_RANGE, finish(jobs.cursor, 0, two, 2, &failure));
    take_expect(jobs.cursor, 2, 0, 0, 2);
    OK(walrus_cursor_give_back(jobs.cursor, 1, 1, &failure));
    take_expect(other, 1, 0, 1, 1);
    const struct walrus_run runs[] = {{0, 1}, {1, 2}};
    FAILS(WALRUS_E_RANGE, walrus_cursor_finish(jobs.cursor, runs, 2, two, 2, &failure));
    assert_int_equal(results_in(*state, "a"), 0);
    OK(finish(jobs.cursor, 0, two, 1, &failure));
    FAILS(WALRUS_E_RANGE, finish(jobs.cursor, 0, two, 1, &failure));
    assert_durable(*state, (struct outcome){1, 1, 0});
    close_cursor(other);
    close_jobs(*state, jobs);
}

static void a_refused_call_leaves_the_job_held(void **state)
{
    static struct walrus_result many[WALRUS_BATCH_ENTRIES_MAX + 1];
    const struct walrus_result missing[] = {two[0], {"missing", {"x", 1}}};
    const struct walrus_result huge = {"a", {"x", WALRUS_ENTRY_MAX + 1}};
    const struct walrus_run overlapping[] = {{0, 1}, {0, 1}};
    struct jobs jobs = open_stage(*state, 1);
    for (size_t i = 0; i <= WALRUS_BATCH_ENTRIES_MAX; i++)
        many[i] = two[0];
    take_expect(jobs.cursor, 1, 0, 0, 1);
    FAILS(WALRUS_E_TOO_MANY, finish(jobs.cursor, 0, many, WALRUS_BATCH_ENTRIES_MAX + 1, &failure));
    FAILS(WALRUS_E_TOO_LARGE, finish(jobs.cursor, 0, &huge, 1, &failure));
    FAILS(WALRUS_E_NOT_FOUND, finish(jobs.cursor, 0, missing, 2, &failure));
    FAILS(WALRUS_E_INVALID, finish(jobs.cursor, 0, &(struct walrus_result){0}, 1, &failure));
    FAILS(WALRUS_E_INVALID, walrus_cursor_finish(jobs.cursor, NULL, 0, two, 2, &failure));
    FAILS(WALRUS_E_INVALID, walrus_cursor_finish(jobs.cursor, overlapping, 2, two, 2, &failure));
    OK(finish(jobs.cursor, 0, many, WALRUS_BATCH_ENTRIES_MAX, &failure));
    assert_durable(*state, (struct outcome){0, WALRUS_BATCH_ENTRIES_MAX, 0});
    close_jobs(*state, jobs);
}

static void a_full_disk_leaves_the_job_held(void **state)
{
    static const uint8_t large[4 << 20];
    const struct walrus_result results[] = {two[0], {"b", {large, sizeof(large)}}};
    struct temp_log *temp = *state;
    struct jobs jobs = open_stage(temp, 1);
    struct walrus_topic *a = line_topic(temp, "a");
    take_expect(jobs.cursor, 1, 0, 0, 1);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    FAILS(WALRUS_E_NO_SPACE, finish(jobs.cursor, 0, results, 2, &failure));
    temp_limit_disk(temp, 0);
    OK(walrus_append(a, "other", 5, WALRUS_DURABLE, NULL, &failure));
    assert_durable(temp, (struct outcome){1, 0, 0});
    OK(finish(jobs.cursor, 0, results, 2, &failure));
    assert_durable(temp, (struct outcome){0, 1, 0});
    walrus_topic_close(a);
    close_jobs(temp, jobs);
}

/* Other entries then take the sequences that the results were to get. False if the fault came too late to be met. */
static bool meet_fault(struct temp_log *temp, size_t count, uint64_t nth, enum memory_fault_mode mode,
                       uint64_t disk_seed)
{
    temp_log_erase(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    memory_disk_knobs(temp->disk)->seed = disk_seed;
    const struct walrus_run runs[] = {{1, 2}, {3, 4}};
    struct jobs jobs = open_stage(temp, 4);
    struct walrus_topic *targets[] = {line_topic(temp, "a"), line_topic(temp, "b")};
    take_expect(jobs.cursor, 4, 0, 0, 4);
    memory_disk_fail(temp->disk, MEMORY_DISK_ANY_CHANGE, nth, disk_seed / 6 % 2 == 0 ? EIO : ENOSPC, mode);
    const bool has_finished = walrus_cursor_finish(jobs.cursor, runs, 2, two, count, NULL) == WALRUS_OK;
    const bool is_met = memory_disk_fault_hits(temp->disk, MEMORY_DISK_ANY) > 0;
    memory_disk_clear_faults(temp->disk);
    for (size_t i = 0; i < 2; i++) {
        (void)walrus_append(targets[i], "other", 5, WALRUS_DURABLE, NULL, NULL);
        walrus_topic_close(targets[i]);
    }
    for (uint64_t seed = 0; seed < MEMORY_CRASH_MODES; seed++) {
        const struct outcome outcome = after_power_cut(temp, (enum memory_crash_mode)seed, seed + nth);
        assert_in_range(outcome.in_a, has_finished, 1);
        assert_int_equal(outcome.unfinished, 4 - 2 * outcome.in_a);
        assert_int_equal(outcome.in_b, count == 2 ? outcome.in_a : 0);
    }
    (void)walrus_cursor_close(jobs.cursor, NULL);
    walrus_topic_close(jobs.topic);
    (void)walrus_close(temp->log, NULL);
    temp->log = NULL;
    return is_met;
}

static void a_disk_error_keeps_both_or_neither(void **state)
{
    static const enum memory_fault_mode modes[] = {MEMORY_FAULT_ONCE, MEMORY_FAULT_FOR_GOOD,
                                                   MEMORY_FAULT_SHORT_THEN_ERROR};
    for (size_t i = 0; i < 24; i++) {
        uint64_t nth = 1;
        while (meet_fault(*state, 1 + i % 2, nth, modes[i / 2 % 3], i))
            nth++;
        assert_true(nth > 4);
    }
}

static void the_next_job_of_a_key_follows_the_results(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_stage(temp, 0);
    uint8_t bytes[32];
    uint8_t payload[10];
    struct walrus_slice key = {bytes, 0};
    OK(group_set_ordered(temp->log, NULL, true, &failure));
    OK(walrus_metadata_add(bytes, sizeof(bytes), &key.length,
                           &(struct walrus_field){WALRUS_FIELD_KEY, .value = {"k", 1}}, &failure));
    for (uint64_t job = 0; job < 3; job++) {
        payload_fill(payload, sizeof(payload), job);
        OK(walrus_append_with_metadata(jobs.topic, &(struct walrus_slice){payload, sizeof(payload)}, &key, 1,
                                       WALRUS_DURABLE, NULL, NULL, &failure));
    }
    for (uint64_t job = 0; job < 3; job++) {
        take_expect(jobs.cursor, 3, 0, job, 1);
        take_expect(jobs.cursor, 3, 0, 0, 0);
        OK(finish(jobs.cursor, job, two, 1, &failure));
        assert_durable(temp, (struct outcome){2 - job, job + 1, 0});
    }
    close_jobs(temp, jobs);
}

static void a_job_whose_result_is_a_repeat_makes_the_first_one_durable(void **state)
{
    for (size_t count = 1; count <= 2; count++) {
        struct temp_log *temp = *state;
        temp_log_erase(temp);
        temp->options.segment_bytes = 65536; /* so that the two topics share no sync */
        temp->options.block_bytes_max = 32768;
        struct jobs jobs = open_stage(temp, 1);
        struct walrus_topic *a = line_topic(temp, "a");
        OK(walrus_topic_set_unique(a, 3600000, &failure));
        OK(walrus_append(a, "result", 6, 0, NULL, &failure));
        take_expect(jobs.cursor, 1, 0, 0, 1);
        OK(finish(jobs.cursor, 0, two, count, &failure));
        assert_durable(temp, (struct outcome){0, 1, count - 1});
        walrus_topic_close(a);
        close_jobs(temp, jobs);
    }
}

static void the_queue_file_stays_small(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_stage(temp, 1000);
    take_expect(jobs.cursor, 1000, 0, 0, 1000);
    for (uint64_t job = 1; job < 1000; job++)
        OK(finish(jobs.cursor, job, two, 1, &failure));
    assert_in_range(file_size(temp, "queue.state"), 1, 128 << 10);
    assert_durable(temp, (struct outcome){1, 999, 0});
    close_jobs(temp, jobs);
}

/* ---- a shared round ---- */

struct worker {
    struct walrus_cursor *cursor;
    uint64_t job;
    struct walrus_result result;
    enum walrus_code code;
    struct walrus_error error;
    pthread_t thread;
};

static void *work(void *context)
{
    struct worker *worker = context;
    worker->code = finish(worker->cursor, worker->job, &worker->result, 1, &worker->error);
    return NULL;
}

/* Runs in the sync of another round, so all workers queue up for the next one. */
static void start_workers(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct worker *workers = context;
    if (kind != MEMORY_DISK_SYNC)
        return;
    memory_disk_knobs(disk)->on_operation = NULL;
    for (size_t i = 0; i < WORKERS; i++)
        REQUIRE(pthread_create(&workers[i].thread, NULL, work, &workers[i]) == 0);
    REQUIRE(COMES_TRUE(other_threads_sleep()));
}

/* Returns the number of syncs. The result of worker 0 is too large for its topic if `has_bad_result`. */
static uint64_t run_workers(struct temp_log *temp, bool has_bad_result)
{
    static const uint8_t large[4 << 20];
    struct worker workers[WORKERS];
    memory_disk_knobs(temp->disk)->threads = false;
    temp->options.topic_bytes_max = sizeof(large) / 2;
    struct jobs jobs = open_stage(temp, WORKERS + 2);
    take_expect(jobs.cursor, 2, 0, 0, 2);
    OK(finish(jobs.cursor, 0, two, 1, &failure));
    for (size_t i = 0; i < WORKERS; i++) {
        workers[i] = (struct worker){open_cursor(jobs.topic, &strict), i + 2, two[0]};
        take_expect(workers[i].cursor, 1, 0, i + 2, 1);
    }
    if (has_bad_result)
        workers[0].result = (struct walrus_result){"b", {large, sizeof(large)}};
    uint64_t syncs = memory_disk_awaited_syncs(temp->disk);
    memory_disk_knobs(temp->disk)->on_operation = start_workers;
    memory_disk_knobs(temp->disk)->on_operation_context = workers;
    OK(finish(jobs.cursor, 1, two, 1, &failure));
    for (size_t i = 0; i < WORKERS; i++) {
        assert_int_equal(pthread_join(workers[i].thread, NULL), 0);
        if ((workers[i].code != WALRUS_OK) != (has_bad_result && i == 0))
            fail_msg("worker %zu: %s: %s", i, walrus_code_name(workers[i].code), workers[i].error.message);
    }
    syncs = memory_disk_awaited_syncs(temp->disk) - syncs;
    assert_durable(temp, (struct outcome){has_bad_result, WORKERS + 2 - has_bad_result, 0});
    if (has_bad_result)
        OK(finish(workers[0].cursor, workers[0].job, two, 1, &failure));
    for (size_t i = 0; i < WORKERS; i++)
        close_cursor(workers[i].cursor);
    close_jobs(temp, jobs);
    return syncs;
}

static void workers_share_their_syncs(void **state)
{
    assert_int_equal(run_workers(*state, false), 4); /* two for each round */
}

static void a_bad_result_fails_only_its_worker(void **state)
{
    (void)run_workers(*state, true);
}

static enum walrus_code start(struct walrus_cursor *cursor, uint64_t job, const struct walrus_result *results,
                              size_t count)
{
    return walrus_cursor_finish_start(cursor, (struct walrus_run){job, job + 1}, results, count, &failure);
}

static void the_first_call_completes_all_that_were_started(void **state)
{
    char payload[] = "result";
    struct jobs jobs = open_stage(*state, 3);
    struct walrus_cursor *other = open_cursor(jobs.topic, &strict);
    take_expect(jobs.cursor, 1, 0, 0, 1);
    take_expect(other, 2, 0, 1, 2);
    OK(start(other, 1, &(struct walrus_result){"b", {payload, 6}}, 1));
    payload[0] = 'x';
    FAILS(WALRUS_E_BUSY, start(other, 2, two, 1));
    OK(start(jobs.cursor, 0, two, 1));
    assert_durable(*state, (struct outcome){3, 0, 0});
    OK(finish(jobs.cursor, 0, two, 1, &failure));
    assert_durable(*state, (struct outcome){1, 1, 1});
    OK(finish(other, 1, &two[1], 1, &failure));
    assert_durable(*state, (struct outcome){1, 1, 1});
    close_cursor(other);
    close_jobs(*state, jobs);
}

static void a_start_never_stands_for_another_job(void **state)
{
    struct jobs jobs = open_stage(*state, 3);
    struct walrus_cursor *other = open_cursor(jobs.topic, &strict);
    take_expect(other, 3, 0, 0, 3);
    OK(start(other, 0, two, 1));
    OK(finish(other, 1, &two[1], 1, &failure));
    assert_durable(*state, (struct outcome){1, 1, 1});
    OK(start(other, 2, two, 2));
    close_cursor(other);
    assert_durable(*state, (struct outcome){0, 2, 2});
    close_jobs(*state, jobs);
}

static void a_start_never_stands_for_other_results(void **state)
{
    const struct walrus_result others[] = {{"a", {"others", 6}}, {"b", two->payload}};
    struct jobs jobs = open_stage(*state, 2);
    take_expect(jobs.cursor, 2, 0, 0, 2);
    for (uint64_t job = 0; job < 2; job++) {
        OK(start(jobs.cursor, job, two, 1));
        FAILS(WALRUS_E_RANGE, finish(jobs.cursor, job, &others[job], 1, &failure));
    }
    assert_durable(*state, (struct outcome){0, 2, 0});
    close_jobs(*state, jobs);
}

static void a_job_that_is_lost_after_the_start_stores_nothing(void **state)
{
    struct jobs jobs = open_stage(*state, 1);
    take_expect(jobs.cursor, 1, 0, 0, 1);
    OK(start(jobs.cursor, 0, two, 2));
    OK(walrus_cursor_give_back(jobs.cursor, 0, 1, &failure));
    FAILS(WALRUS_E_RANGE, finish(jobs.cursor, 0, two, 2, &failure));
    assert_durable(*state, (struct outcome){1, 0, 0});
    close_jobs(*state, jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(jobs_and_results_are_durable_on_return),
        LOG_TEST(a_lost_job_stores_nothing),
        LOG_TEST(a_refused_call_leaves_the_job_held),
        LOG_TEST(a_full_disk_leaves_the_job_held),
        LOG_TEST(a_disk_error_keeps_both_or_neither),
        LOG_TEST(the_next_job_of_a_key_follows_the_results),
        LOG_TEST(a_job_whose_result_is_a_repeat_makes_the_first_one_durable),
        LOG_TEST(the_queue_file_stays_small),
        LOG_TEST(workers_share_their_syncs),
        LOG_TEST(a_bad_result_fails_only_its_worker),
        LOG_TEST(the_first_call_completes_all_that_were_started),
        LOG_TEST(a_start_never_stands_for_another_job),
        LOG_TEST(a_start_never_stands_for_other_results),
        LOG_TEST(a_job_that_is_lost_after_the_start_stores_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
