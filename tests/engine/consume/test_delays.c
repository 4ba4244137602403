/* test_delays.c - delays, a group's backoff, extended timeouts and the backlog. */
#include <sys/stat.h>

#include "queueing.h"

#include <walrus/walrus_replica.h>

#include "base/clock.h"
#include "../../support/short_calls.h"

#define HOUR_MS 3600000U
#define MS_NS UINT64_C(1000000)

static const struct walrus_queue_settings twice = {.max_deliveries = 2, .dead_letter = "dead"};

static struct walrus_backlog_info backlog_of(struct walrus_topic *topic)
{
    struct walrus_backlog_info backlog = {0};
    OK(walrus_cursor_find(topic, NULL, NULL, &(struct walrus_cursor_parts){.backlog = &backlog}, &failure));
    return backlog;
}

static void delay(struct walrus_cursor *cursor, uint64_t sequence, uint32_t delay_ms)
{
    OK(retry_after(cursor, sequence, 1, delay_ms, NULL, NULL, &failure));
}

static void expect_next(struct walrus_cursor *cursor, uint64_t wanted)
{
    uint64_t sequence = 0;
    OK(walrus_cursor_get(cursor, &sequence, &failure));
    assert_int_equal(sequence, wanted);
}

static void count_wake(void *wakes)
{
    atomic_fetch_add((_Atomic unsigned *)wakes, 1);
}

static void the_backoff_doubles_up_to_a_limit(void **state)
{
    (void)state;
    for (uint32_t deliveries = 1; deliveries < 40; deliveries++) {
        uint32_t least = 1000U << (deliveries < 7 ? deliveries - 1 : 6);
        uint32_t lowest = UINT32_MAX;
        uint32_t highest = 0;
        for (uint64_t seed = 0; seed < 200; seed++) {
            uint32_t delay_ms = walrus_backoff_delay_ms(1000, deliveries, seed);
            lowest = delay_ms < lowest ? delay_ms : lowest;
            highest = delay_ms > highest ? delay_ms : highest;
        }
        assert_in_range(lowest, least, least + least / 16);
        assert_in_range(highest, least + least / 8, least + least / 4);
    }
    assert_int_equal(walrus_backoff_delay_ms(0, 9, 1), 0);
    assert_int_equal(walrus_backoff_delay_ms(UINT32_MAX, UINT32_MAX, 1), UINT32_MAX);
}

/* Returns false if the delay has ended before the close, so that nothing was left to wake the next handle for. */
static bool outlast_a_handle(struct temp_log *temp, uint32_t delay_ms)
{
    struct jobs jobs = open_jobs(temp, 3);
    take_expect(jobs.cursor, 2, 0, 0, 2);
    FAILS(WALRUS_E_RANGE, retry_after(jobs.cursor, 1, 2, 1, NULL, NULL, &failure));
    delay(jobs.cursor, 0, HOUR_MS);
    uint64_t earliest_end_ns = clock_monotonic_ns() + delay_ms * MS_NS;
    delay(jobs.cursor, 1, delay_ms);
    close_cursor(jobs.cursor);
    bool has_outlasted = clock_monotonic_ns() < earliest_end_ns;
    _Atomic unsigned wakes = 0;
    struct walrus_watch *watcher = watch(jobs.topic, count_wake, &wakes);
    jobs.cursor = open_cursor(jobs.topic, &strict);
    EVENTUALLY(has_outlasted ? wakes > 0 : backlog_of(jobs.topic).delayed_entries == 1);
    take_job(jobs.cursor, NULL, 1, 2);
    take_job(jobs.cursor, NULL, 2, 1);
    assert_int_equal(queue_of(jobs.topic).waiting_again, 0);
    assert_int_equal(backlog_of(jobs.topic).delayed_entries, 1);
    walrus_watch_destroy(watcher);
    /* The thread that ends delays must forget a topic that is gone. */
    delay(jobs.cursor, 1, 1);
    OK(walrus_topic_delete(temp->log, "jobs", &failure));
    close_jobs(temp, jobs);
    return has_outlasted;
}

static void a_delay_outlasts_its_handle_and_wakes_the_next(void **state)
{
    for (uint32_t delay_ms = 200; !outlast_a_handle(*state, delay_ms);)
        delay_ms *= 2;
}

static void delay_one_hold_one_and_die(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = NULL;
    struct walrus_cursor *cursor = NULL;
    struct walrus_entries entries = {0};
    (void)context;
    REQUIRE(walrus_topic_open(temp->log, "jobs", 0, NULL, &topic, NULL) == WALRUS_OK);
    REQUIRE(walrus_cursor_open(topic, NULL, NULL, &cursor, NULL) == WALRUS_OK);
    REQUIRE(walrus_cursor_take(cursor, &one, 0, 0, &entries, NULL) == WALRUS_OK);
    REQUIRE(retry_after(cursor, entries.items[0].sequence, 1, 9 * HOUR_MS, NULL, NULL, NULL) == WALRUS_OK);
    REQUIRE(walrus_cursor_take(cursor, &one, 0, 0, &entries, NULL) == WALRUS_OK);
    walrus_entries_free(&entries);
}

static void delays_survive_a_kill_and_a_close(void **state)
{
    struct temp_log *temp = *state;
    close_jobs(temp, open_jobs(temp, 5));
    in_child(temp, delay_one_hold_one_and_die, NULL);
    struct jobs jobs = open_jobs(temp, 0);
    expect_next(jobs.cursor, 1);
    assert_in_range(backlog_of(jobs.topic).next_due_in_ns / MS_NS, 8 * HOUR_MS, 9 * HOUR_MS + 1000);
    OK(group_set_backoff(temp->log, NULL, HOUR_MS, &failure));
    OK(group_set_consistency(temp->log, "default", &strict, &failure));
    close_jobs(temp, jobs);
    in_child(temp, delay_one_hold_one_and_die, NULL);
    for (unsigned opens = 0; opens < 2; opens++) {
        jobs = open_jobs(temp, 0);
        expect_next(jobs.cursor, 3);
        assert_int_equal(backlog_of(jobs.topic).delayed_entries, 3);
        assert_in_range(backlog_of(jobs.topic).next_due_in_ns / MS_NS, HOUR_MS / 2, HOUR_MS * 5 / 4);
        close_jobs(temp, jobs);
    }
}

static void supervise(struct walrus_cursor *cursor)
{
    walrus_cursor_set_holder(cursor, 1);
    walrus_cursor_keep_keys(cursor);
}

static void fail_one_supervise_one_and_die(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = NULL;
    struct walrus_cursor *cursor = NULL;
    struct walrus_entries entries = {0};
    (void)context;
    REQUIRE(walrus_topic_open(temp->log, "jobs", 0, NULL, &topic, NULL) == WALRUS_OK);
    REQUIRE(walrus_cursor_open(topic, NULL, NULL, &cursor, NULL) == WALRUS_OK);
    supervise(cursor);
    REQUIRE(walrus_cursor_take(cursor, &one, 0, 0, &entries, NULL) == WALRUS_OK);
    REQUIRE(walrus_cursor_give_back(cursor, 0, 1, NULL) == WALRUS_OK);
    REQUIRE(walrus_cursor_take(cursor, &one, 0, 0, &entries, NULL) == WALRUS_OK);
    walrus_entries_free(&entries);
}

static void the_death_of_a_supervisor_delays_only_its_failed_jobs(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 3);
    OK(group_set_backoff(temp->log, NULL, HOUR_MS, &failure));
    close_jobs(temp, jobs);
    in_child(temp, fail_one_supervise_one_and_die, NULL);
    for (uint32_t deliveries = 2; deliveries <= 3; deliveries++) {
        jobs = open_jobs(temp, 0);
        supervise(jobs.cursor);
        take_job(jobs.cursor, &no_settings, 1, deliveries);
        close_jobs(temp, jobs);
    }
    jobs = open_jobs(temp, 0);
    walrus_cursor_keep_keys(jobs.cursor);
    take_job(jobs.cursor, &no_settings, 1, 4);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    expect_next(jobs.cursor, 2);
    close_jobs(temp, jobs);
}

static void a_replica_spares_the_jobs_of_a_supervisor_from_level_6_on(void **state)
{
    struct temp_log *temp = *state;
    ONLY_IF(temp->disk, "it opens a replica on the simulated disk");
    OK(log_open_replica_on(memory_disk_open(temp->disk), &temp->options, &temp->log, &failure));
    struct jobs jobs = open_jobs(temp, 3);
    OK(group_set_backoff(temp->log, NULL, HOUR_MS, &failure));
    for (uint64_t sequence = 0; sequence < 2; sequence++) {
        supervise(jobs.cursor);
        take_job(jobs.cursor, &no_settings, sequence, 1);
        close_cursor(jobs.cursor);
        jobs.cursor = open_cursor(jobs.topic, &strict);
        expect_next(jobs.cursor, 1);
        walrus_replica_set_level(temp->log, 6);
    }
    close_jobs(temp, jobs);
}

/* Entry 0 has reached the limit and entry 1 has not, in the topic "jobs" and in the dead-letter topic. */
static void hold_a_last_delivery_and_die(struct temp_log *temp, void *context)
{
    static const char *const names[] = {"jobs", "dead"};
    struct walrus_entries entries = {0};
    (void)context;
    for (size_t i = 0; i < 2; i++) {
        struct walrus_topic *topic = NULL;
        struct walrus_cursor *cursor = NULL;
        REQUIRE(walrus_topic_open(temp->log, names[i], WALRUS_CREATE, NULL, &topic, NULL) == WALRUS_OK);
        for (unsigned appends = 0; appends < 2; appends++)
            REQUIRE(walrus_append(topic, "job", 3, WALRUS_DURABLE, NULL, NULL) == WALRUS_OK);
        REQUIRE(walrus_cursor_open(topic, NULL, NULL, &cursor, NULL) == WALRUS_OK);
        REQUIRE(walrus_cursor_take_jobs(cursor, &one, 0, NULL, &entries, NULL, NULL) == WALRUS_OK);
        REQUIRE(retry_after(cursor, 0, 1, 0, NULL, NULL, NULL) == WALRUS_OK);
        for (unsigned takes = 0; takes < 2; takes++)
            REQUIRE(walrus_cursor_take_jobs(cursor, &one, 0, NULL, &entries, NULL, NULL) == WALRUS_OK);
    }
    walrus_entries_free(&entries);
}

static void a_kill_does_not_delay_a_job_that_only_has_to_move(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *dead = NULL;
    struct walrus_entries entries = {0};
    uint64_t moved = 0;
    struct jobs jobs = open_jobs(temp, 0);
    OK(group_set_backoff(temp->log, NULL, HOUR_MS, &failure));
    OK(walrus_group_set_queue(temp->log, NULL, &twice, &failure));
    close_jobs(temp, jobs);
    in_child(temp, hold_a_last_delivery_and_die, NULL);
    jobs = open_jobs(temp, 0);
    OK(walrus_cursor_take_jobs(jobs.cursor, &one, 0, NULL, &entries, &moved, &failure));
    assert_int_equal(moved, 1);
    assert_int_equal(entries.count, 0);
    assert_int_equal(backlog_of(jobs.topic).delayed_entries, 1);
    OK(walrus_topic_open(temp->log, "dead", 0, NULL, &dead, &failure));
    assert_int_equal(backlog_of(dead).delayed_entries, 2); /* the limit does not apply there */
    walrus_topic_close(dead);
    walrus_entries_free(&entries);
    close_jobs(temp, jobs);
}

static void the_last_delivery_and_a_release_get_no_delay(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 3);
    uint64_t moved = 0;
    OK(group_set_backoff(temp->log, NULL, HOUR_MS, &failure));
    take_job(jobs.cursor, &twice, 0, 1);
    OK(walrus_cursor_release(jobs.cursor, 0, 1, &failure));
    take_job(jobs.cursor, &twice, 0, 1);
    delay(jobs.cursor, 0, 0);
    take_job(jobs.cursor, &twice, 0, 2);
    OK(retry_after(jobs.cursor, 0, 1, HOUR_MS, &twice, &moved, &failure));
    assert_int_equal(moved, 1);
    take_job(jobs.cursor, &twice, 1, 1);
    delay(jobs.cursor, 1, 0);
    take_job(jobs.cursor, &twice, 1, 2);
    close_cursor(jobs.cursor);
    jobs.cursor = open_cursor(jobs.topic, &strict);
    assert_int_equal(take_job(jobs.cursor, &twice, 2, 1), 1);
    /* A restart closes the handle and claims its entries again. */
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    assert_int_equal(backlog_of(jobs.topic).delayed_entries, 1);
    OK(walrus_cursor_claim(jobs.cursor, 2, 1, 0, &failure));
    assert_int_equal(backlog_of(jobs.topic).delayed_entries, 0);
    acknowledge(jobs.cursor, 2, 1);
    assert_int_equal(backlog_of(jobs.topic).lag_ns, 0);
    close_jobs(temp, jobs);
}

static void the_lag_is_the_age_of_the_oldest_unacknowledged_entry(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_stamp stamp = {.time_ns = ((uint64_t)time(NULL) - 4 * UINT64_C(3600) - 1) * 1000 * MS_NS};
    (void)walrus_stamp_use(&stamp);
    struct jobs jobs = open_jobs(temp, 0);
    for (unsigned i = 0; i < 3; i++) {
        stamp.time_ns += HOUR_MS * MS_NS;
        append_keyed(jobs.topic, 10, 1);
    }
    (void)walrus_stamp_use(NULL);
    take_expect(jobs.cursor, 3, 0, 0, 3);
    acknowledge(jobs.cursor, 1, 1);
    assert_int_equal(backlog_of(jobs.topic).lag_ns / MS_NS / HOUR_MS, 3);
    acknowledge(jobs.cursor, 0, 1);
    assert_int_equal(backlog_of(jobs.topic).lag_ns / MS_NS / HOUR_MS, 1);
    close_jobs(temp, jobs);
}

static off_t queue_file_bytes(const struct temp_log *temp)
{
    char path[PATH_MAX];
    struct stat attributes;
    (void)snprintf(path, sizeof path, "%s/queue.state", temp->options.data_dir);
    assert_int_equal(stat(path, &attributes), 0);
    return attributes.st_size;
}

/* Every other job is delayed, so that no two ranges join. Acknowledgements on both sides must not list them all. */
static void many_delays_cost_the_other_jobs_nothing(void **state)
{
    enum { DELAYED = 100000, MORE = 40 };
    struct temp_log *temp = *state;
    const char *backend = getenv("WALRUS_TEST_BACKEND");
    ONLY_IF(!backend || strcmp(backend, "fd") == 0, "it takes seconds, and the queue file is the same on each");
    struct jobs jobs = open_jobs(temp, 0);
    struct walrus_entries entries = {0};
    const struct walrus_read_limits thousand = {.max_bytes = SIZE_MAX, .max_entries = 1000};
    static struct walrus_slice slices[1000];
    close_cursor(jobs.cursor);
    jobs.cursor = open_cursor(jobs.topic, &(struct walrus_consistency){WALRUS_AT_LEAST_ONCE, UINT32_MAX});
    for (uint64_t first = 0; first < 2 * DELAYED + 1000; first += 1000) {
        OK(walrus_append_batch(jobs.topic, slices, 1000, 0, NULL, &failure));
        OK(walrus_cursor_take(jobs.cursor, &thousand, 0, 0, &entries, &failure));
        assert_int_equal(entries.count, 1000);
        for (uint64_t at = first; at < first + 1000 && at < 2 * DELAYED; at += 2) {
            delay(jobs.cursor, at, HOUR_MS);
            acknowledge(jobs.cursor, at + 1, 1);
        }
    }
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    assert_int_equal(backlog_of(jobs.topic).delayed_entries, DELAYED);
    close_cursor(jobs.cursor);
    jobs.cursor = open_cursor(jobs.topic, &(struct walrus_consistency){WALRUS_AT_LEAST_ONCE, 4});
    off_t before = 0;
    for (uint64_t i = 0; i < MORE; i++) {
        before = i == 4 ? queue_file_bytes(temp) : before; /* after the compaction */
        OK(walrus_cursor_claim(jobs.cursor, 2 + 2 * i, 1, 0, &failure));
        acknowledge(jobs.cursor, 2 + 2 * i, 1);
        OK(walrus_cursor_take(jobs.cursor, &one, 0, 0, &entries, &failure));
        acknowledge(jobs.cursor, 2 * DELAYED + i, 1);
        assert_true(i < 4 || queue_file_bytes(temp) - before <= 16384);
    }
    assert_int_equal(backlog_of(jobs.topic).delayed_entries, DELAYED - MORE);
    walrus_entries_free(&entries);
    close_jobs(temp, jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_backoff_doubles_up_to_a_limit),
        LOG_TEST(a_delay_outlasts_its_handle_and_wakes_the_next),
        LOG_TEST(delays_survive_a_kill_and_a_close),
        LOG_TEST(the_death_of_a_supervisor_delays_only_its_failed_jobs),
        LOG_TEST(a_replica_spares_the_jobs_of_a_supervisor_from_level_6_on),
        LOG_TEST(a_kill_does_not_delay_a_job_that_only_has_to_move),
        LOG_TEST(the_last_delivery_and_a_release_get_no_delay),
        LOG_TEST(the_lag_is_the_age_of_the_oldest_unacknowledged_entry),
        LOG_TEST(many_delays_cost_the_other_jobs_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
