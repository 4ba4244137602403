/* test_full_queue.c - a queue can be worked off on a full disk, and repeats no acknowledged job. */
#include "scheduling.h"

#include <walrus/walrus_backup.h>
#include <walrus/walrus_jobs.h>

#include "../../crash/cursor_state.h"
#include "base/clock.h"

static void fill_disk(struct temp_log *temp)
{
    OK(walrus_sync(temp->log, &failure));
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
}

struct cuts {
    struct temp_log *temp;
    uint64_t acknowledged_end;
    unsigned operations; /* of the call that is under way */
    unsigned count;
};

/* Only a call that compacts the file has so many operations. */
static void cut_in_compaction(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct cuts *cuts = context;
    (void)kind;
    if (++cuts->operations <= 4)
        return;
    for (unsigned mode = 0; mode < MEMORY_CRASH_MODES; mode++) {
        struct temp_log crashed = {.options = cuts->temp->options};
        crashed.disk = memory_disk_crash_as(disk, ++cuts->count, mode);
        struct jobs jobs = open_jobs(&crashed, 0);
        for (uint64_t job = 0; job < cuts->acknowledged_end; job++)
            assert_int_equal(cursor_state_of(jobs.cursor, job).finished, job > 0);
        assert_false(cursor_state_of(jobs.cursor, cuts->acknowledged_end + 1).finished);
        close_jobs(&crashed, jobs);
        memory_disk_destroy(crashed.disk);
    }
}

static void an_ordered_group_finishes_its_jobs_behind_a_later_one(void **state)
{
    enum { JOBS = 700 };
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    struct cuts cuts = {.temp = temp};
    OK(walrus_group_set_ordered(temp->log, NULL, true, &failure));
    append_job(jobs.topic, NULL, clock_realtime_ns() + HOUR_NS);
    append_keyed(jobs.topic, 10, JOBS - 1);
    fill_disk(temp);
    memory_disk_knobs(temp->disk)->on_operation_context = &cuts;
    for (uint64_t job = 1; job < JOBS; job++) {
        take_expect(jobs.cursor, 1, 0, job, 1);
        cuts.acknowledged_end = job;
        cuts.operations = 0;
        memory_disk_knobs(temp->disk)->on_operation = cut_in_compaction;
        acknowledge(jobs.cursor, job, 1);
        memory_disk_knobs(temp->disk)->on_operation = NULL;
    }
    assert_true(cuts.count > 0);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    take_none(jobs.cursor);
    assert_int_equal(state_of(jobs.topic).lag_entries, 1);
    close_jobs(temp, jobs);
}

static void a_later_job_sets_space_aside_before_any_worker_comes(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    append_job(jobs.topic, NULL, clock_realtime_ns() + HOUR_NS);
    append_job(jobs.topic, NULL, 0);
    fill_disk(temp);
    take_job(jobs.cursor, NULL, 1, 1);
    acknowledge(jobs.cursor, 1, 1);
    jobs = cut_power(temp, jobs, 1);
    take_none(jobs.cursor);
    close_jobs(temp, jobs);
}

static void a_dead_letter_without_space_stops_only_its_key(void **state)
{
    const struct walrus_queue_settings once = {.max_deliveries = 1, .dead_letter = "dead"};
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    OK(walrus_group_set_ordered(temp->log, NULL, true, &failure));
    append_keys(jobs.topic, "aab");
    take_job(jobs.cursor, &once, 0, 1);
    fill_disk(temp);
    OK(walrus_cursor_reject(jobs.cursor, 0, 1, &once, NULL, &failure));
    assert_int_equal(take_job(jobs.cursor, &once, 2, 1), 0);
    acknowledge(jobs.cursor, 2, 1);
    temp_limit_disk(temp, 0);
    cursor_state_end_delays(jobs.cursor);
    assert_int_equal(take_job(jobs.cursor, &once, 1, 1), 1);
    close_jobs(temp, jobs);
}

/* A point has the log's small files as they are when it is made. */
static void a_point_has_the_acknowledgements_that_were_only_in_memory(void **state)
{
    const struct walrus_consistency lazy = at_least_once(1000);
    struct temp_log *temp = *state;
    struct walrus_point *point = NULL;
    struct jobs jobs = open_jobs(temp, 6);
    struct walrus_cursor *worker = open_cursor(jobs.topic, &lazy);
    take_expect(worker, 6, 0, 0, 6);
    acknowledge(worker, 0, 2);
    acknowledge(worker, 3, 1);
    OK(walrus_point_create(temp->log, &point, &failure));
    struct temp_log copy = {.options = temp->options, .disk = memory_disk_clone(temp->disk)};
    walrus_point_release(point);
    struct jobs copied = open_jobs(&copy, 0);
    take_expect(copied.cursor, 6, 0, 2, 1);
    take_expect(copied.cursor, 6, 0, 4, 2);
    close_jobs(&copy, copied);
    memory_disk_destroy(copy.disk);
    close_cursor(worker);
    close_jobs(temp, jobs);
}

static void many_later_jobs_take_no_records_and_no_memory_at_the_open(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    char key[16];
    OK(walrus_group_set_ordered(temp->log, NULL, true, &failure));
    for (unsigned i = 0; i < 2 * HEADER_DELAYS_MAX; i++) {
        (void)snprintf(key, sizeof key, "k%u", i);
        append_job(jobs.topic, key, clock_realtime_ns() + HOUR_NS + i);
    }
    append_job(jobs.topic, NULL, 0);
    take_job(jobs.cursor, NULL, 2 * (uint64_t)HEADER_DELAYS_MAX, 1);
    acknowledge(jobs.cursor, 2 * (uint64_t)HEADER_DELAYS_MAX, 1);
    close_jobs(temp, jobs);
    assert_true(file_size(temp, QUEUE_FILE_NAME) <= 32768);
    jobs = open_jobs(temp, 0);
    assert_int_equal(jobs.cursor->shared->claims.outstanding.range_count, 1);
    take_none(jobs.cursor);
    assert_int_equal(schedule_of(jobs.topic).due_later, 2 * HEADER_DELAYS_MAX);
    close_jobs(temp, jobs);
}

/* These are more ranges than one piece of a close or a move has, and more than one pass of a compaction. */
static void many_delays_survive_a_move_and_a_close(void **state)
{
    enum { JOBS = 12000 };
    const struct walrus_consistency lazy = at_least_once(JOBS);
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, JOBS);
    struct walrus_cursor *worker = open_cursor(jobs.topic, &lazy);
    take_expect(worker, JOBS, 0, 0, JOBS);
    for (uint64_t job = 0; job < JOBS; job += 2) {
        OK(walrus_cursor_delay(worker, job, 1, 3600000, &no_settings, NULL, &failure));
        acknowledge(worker, job + 1, 1);
    }
    close_cursor(worker);
    OK(walrus_cursor_move(jobs.cursor, JOBS, JOBS, NULL, &failure));
    for (unsigned opens = 0; opens < 2; opens++) {
        close_jobs(temp, jobs);
        jobs = open_jobs(temp, 1);
        for (uint64_t job = 0; job < JOBS; job++) {
            const struct entry_state found = cursor_state_of(jobs.cursor, job);
            assert_int_equal(found.finished, job % 2 == 1);
            assert_int_equal(found.delayed, job % 2 == 0);
        }
        take_job(jobs.cursor, &no_settings, JOBS + opens, 1); /* the first record after an open compacts the file */
        acknowledge(jobs.cursor, JOBS + opens, 1);
        jobs.cursor->shared->queue.claims_changed = false; /* so the next open sees only what compaction wrote */
    }
    close_jobs(temp, jobs);
}

static void a_move_without_space_for_its_jobs_changes_nothing(void **state)
{
    enum { JOBS = 4000 };
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, JOBS + 1);
    take_expect(jobs.cursor, JOBS, 0, 0, JOBS);
    for (uint64_t job = 1; job < JOBS; job += 2)
        acknowledge(jobs.cursor, job, 1);
    fill_disk(temp);
    assert_int_equal(walrus_cursor_move(jobs.cursor, JOBS, JOBS + 1, NULL, NULL), WALRUS_E_NO_SPACE);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    for (uint64_t job = 0; job <= JOBS; job++)
        assert_int_equal(cursor_state_of(jobs.cursor, job).finished, job % 2 == 1);
    close_jobs(temp, jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(an_ordered_group_finishes_its_jobs_behind_a_later_one),
        LOG_TEST(a_later_job_sets_space_aside_before_any_worker_comes),
        LOG_TEST(a_dead_letter_without_space_stops_only_its_key),
        LOG_TEST(a_point_has_the_acknowledgements_that_were_only_in_memory),
        LOG_TEST(many_later_jobs_take_no_records_and_no_memory_at_the_open),
        LOG_TEST(many_delays_survive_a_move_and_a_close),
        LOG_TEST(a_move_without_space_for_its_jobs_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
