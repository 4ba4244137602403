/*
 * test_many_passed.c - jobs that are not ready cost the others nothing, however many they are.
 *
 * The test counts the operations of the disk, the ranges in memory and the depth of their trees. WALRUS_TEST_JOBS sets
 * the number of jobs that are passed over.
 */
#include "scheduling.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "store/consume/schedule.h"
#include "../../support/short_calls.h"

#define BATCH 1000U
#define MEASURED 200U

static uint64_t passed_count = 20000;

enum obstacle { STUCK_KEY, DUE_LATER };

/* Of every `period` jobs, the first has the stuck key, or is due later at a time of its own. */
static void append_jobs(struct walrus_topic *topic, enum obstacle obstacle, uint64_t count, uint64_t period)
{
    static struct job_metadata fields[BATCH];
    struct walrus_slice payloads[BATCH];
    struct walrus_slice metadata[BATCH];
    uint64_t due_ns = clock_realtime_ns() + 24 * HOUR_NS;
    for (uint64_t done = 0; done < count;) {
        size_t size = 0;
        for (; size < BATCH && done < count; size++, done++) {
            fields[size] = metadata_of("free", 0);
            if (done % period == 0)
                fields[size] = obstacle == STUCK_KEY ? metadata_of("stuck", 0) : metadata_of(NULL, due_ns + done);
            payloads[size] = (struct walrus_slice){"", 0};
            metadata[size] = (struct walrus_slice){fields[size].bytes, fields[size].length};
        }
        OK(walrus_append_with_metadata(topic, payloads, metadata, size, 0, NULL, NULL, &failure));
    }
}

/* With a stuck key, its first job is delayed. */
static struct jobs open_queue(struct temp_log *temp, enum obstacle obstacle)
{
    struct jobs jobs = open_jobs(temp, 0);
    OK(group_set_ordered(temp->log, NULL, obstacle == STUCK_KEY, &failure));
    append_jobs(jobs.topic, obstacle, 1, 1);
    if (obstacle == STUCK_KEY) {
        take_job(jobs.cursor, NULL, 0, 1);
        OK(retry_after(jobs.cursor, 0, 1, 24 * 3600000, NULL, NULL, &failure));
    }
    return jobs;
}

static void run_job(struct jobs jobs, uint64_t sequence)
{
    take_expect(jobs.cursor, 1, 0, sequence, 1);
    acknowledge(jobs.cursor, sequence, 1);
}

static uint64_t depth_of(const struct outstanding_range *node, bool by_key) /* NOLINT(misc-no-recursion) */
{
    if (node == NULL)
        return 0;
    return 1 + max_u64(depth_of(by_key ? node->key_left : node->left, by_key),
                       depth_of(by_key ? node->key_right : node->right, by_key));
}

/* Jobs that are appended now need as few operations as in an empty queue. One compaction may fall among them. */
static void check_cost(struct temp_log *temp, struct jobs jobs, size_t ranges_max)
{
    const struct outstanding *set = &jobs.cursor->shared->claims.outstanding;
    unsigned costly = 0;
    take_none(jobs.cursor);
    for (unsigned i = 0; i < MEASURED; i++) {
        append_job(jobs.topic, "free", 0);
        uint64_t before = memory_disk_operations(temp->disk, MEMORY_DISK_ANY);
        run_job(jobs, info_of(jobs.topic).next_sequence - 1);
        take_none(jobs.cursor);
        costly += memory_disk_operations(temp->disk, MEMORY_DISK_ANY) - before > 20;
    }
    assert_in_range(costly, 0, 2);
    assert_in_range(set->range_count, 1, ranges_max);
    assert_in_range(max_u64(depth_of(set->root, false), depth_of(set->by_key, true)), 1, 80);
    assert_in_range(sizeof(struct outstanding_range), 1, 136);
    const struct walrus_schedule_info schedule = schedule_of(jobs.topic);
    assert_in_range(schedule.waiting_for_key + schedule.due_later, passed_count, passed_count + 1);
    assert_false(schedule.is_at_limit);
}

static void check_obstacle(struct temp_log *temp, enum obstacle obstacle, uint64_t period, size_t ranges_max)
{
    struct jobs jobs = open_queue(temp, obstacle);
    append_jobs(jobs.topic, obstacle, passed_count * period, period);
    uint64_t before = memory_disk_operations(temp->disk, MEMORY_DISK_ANY);
    for (uint64_t i = 0; period > 1 && i < passed_count; i++)
        run_job(jobs, 2 + 2 * i);
    assert_in_range(memory_disk_operations(temp->disk, MEMORY_DISK_ANY) - before, 0, 4 * passed_count);
    check_cost(temp, jobs, ranges_max);
    jobs = cut_power(temp, jobs, 1);
    /* A report does not read every range that the open has found. */
    before = memory_disk_operations(temp->disk, MEMORY_DISK_ANY);
    assert_int_equal(state_of(jobs.topic).lag_entries, passed_count + 1);
    assert_in_range(memory_disk_operations(temp->disk, MEMORY_DISK_ANY) - before, 0, 20000);
    check_cost(temp, jobs, ranges_max);
    close_jobs(temp, jobs);
}

static void jobs_behind_a_stuck_key_are_one_range(void **state)
{
    check_obstacle(*state, STUCK_KEY, 1, 2);
}

static void jobs_that_are_due_later_share_ranges(void **state)
{
    check_obstacle(*state, DUE_LATER, 1, LATER_JOINS_FROM + passed_count / 64);
}

static void every_other_job_has_a_stuck_key(void **state)
{
    check_obstacle(*state, STUCK_KEY, 2, passed_count + 1);
}

static void every_other_job_is_due_later(void **state)
{
    check_obstacle(*state, DUE_LATER, 2, passed_count + 1);
}

static void a_call_that_may_not_wait_searches_in_steps(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_queue(temp, DUE_LATER);
    struct walrus_entries entries = {0};
    append_jobs(jobs.topic, DUE_LATER, SEARCH_ENTRIES_MAX, 1);
    FAILS(WALRUS_E_WOULD_BLOCK, walrus_cursor_take(jobs.cursor, &one, WALRUS_NONBLOCK, 0, &entries, &failure));
    append_job(jobs.topic, NULL, 0);
    read_expect(jobs.cursor, 1, SEARCH_ENTRIES_MAX + 1, 1);
    walrus_entries_free(&entries);
    close_jobs(temp, jobs);
}

static void a_replica_searches_in_steps_and_says_so(void **state)
{
    struct temp_log *temp = *state;
    _Atomic unsigned wakes = 0;
    const struct walrus_stamp stamp = {.time_ns = clock_realtime_ns()};
    (void)walrus_stamp_use(&stamp);
    OK(log_open_replica_on(memory_disk_open(temp->disk), &temp->options, &temp->log, &failure));
    walrus_replica_set_level(temp->log, 3);
    struct jobs jobs = open_queue(temp, STUCK_KEY);
    append_jobs(jobs.topic, STUCK_KEY, SEARCH_ENTRIES_MAX + 1, 1);
    for (unsigned i = 0; i < 5; i++)
        OK(append_with(jobs.topic, metadata_of("stuck", 0), SEARCH_BYTES_MAX / 4, &failure));
    append_job(jobs.topic, "free", 0);
    struct walrus_watch *watcher = watch(jobs.topic, count_wake, &wakes);
    take_none(jobs.cursor);
    assert_true(walrus_cursor_is_searching(jobs.cursor));
    assert_int_equal(schedule_of(jobs.topic).waiting_for_key, SEARCH_ENTRIES_MAX);
    read_expect(jobs.cursor, 1, 0, 0);
    assert_true(walrus_cursor_is_searching(jobs.cursor));
    assert_int_equal(schedule_of(jobs.topic).waiting_for_key, SEARCH_ENTRIES_MAX + 5);
    assert_int_equal(wakes, 2);
    run_job(jobs, SEARCH_ENTRIES_MAX + 7);
    assert_false(walrus_cursor_is_searching(jobs.cursor));
    walrus_watch_destroy(watcher);
    (void)walrus_stamp_use(NULL);
    close_jobs(temp, jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {LOG_TEST(jobs_behind_a_stuck_key_are_one_range),
                                       LOG_TEST(jobs_that_are_due_later_share_ranges),
                                       LOG_TEST(every_other_job_has_a_stuck_key),
                                       LOG_TEST(every_other_job_is_due_later),
                                       LOG_TEST(a_call_that_may_not_wait_searches_in_steps),
                                       LOG_TEST(a_replica_searches_in_steps_and_says_so)};
    const char *jobs = getenv("WALRUS_TEST_JOBS");
    passed_count = jobs != NULL ? strtoull(jobs, NULL, 10) : passed_count;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
