/* test_activity.c - what a cursor reports of its workers and their answers. */
#include "scheduling.h"

#include <walrus/walrus_broker.h>
#include <walrus/walrus_jobs.h>
#include <walrus/walrus_once.h>

static const struct walrus_queue_settings plain = {0};

static struct walrus_activity_info activity_of(struct walrus_topic *topic)
{
    struct walrus_activity_info activity;
    OK(walrus_cursor_find(topic, NULL, NULL, &(struct walrus_cursor_parts){.activity = &activity}, &failure));
    return activity;
}

static void expect_totals(struct walrus_topic *topic, uint64_t acknowledged, uint64_t failed, uint64_t cancelled)
{
    const struct walrus_activity_info activity = activity_of(topic);
    assert_int_equal(activity.acknowledged, acknowledged);
    assert_int_equal(activity.failed, failed);
    assert_int_equal(activity.cancelled, cancelled);
}

static void each_end_of_a_job_counts_once(void **state)
{
    struct jobs jobs = open_jobs(*state, 9);
    take_expect(jobs.cursor, 2, 0, 0, 2);
    acknowledge(jobs.cursor, 0, 2);
    take_job(jobs.cursor, &plain, 2, 1);
    OK(walrus_cursor_finish(jobs.cursor, &(struct walrus_run){2, 3}, 1, NULL, 0, &failure));
    expect_totals(jobs.topic, 3, 0, 0);

    take_job(jobs.cursor, &plain, 3, 1);
    OK(walrus_cursor_reject(jobs.cursor, 3, 1, &plain, NULL, &failure));
    take_job(jobs.cursor, &plain, 3, 2);
    OK(walrus_cursor_reject(jobs.cursor, 3, 1,
                            &(struct walrus_queue_settings){.max_deliveries = 2, .dead_letter = "dead"}, NULL,
                            &failure));
    take_job(jobs.cursor, &plain, 4, 1);
    OK(walrus_cursor_dead_letter(jobs.cursor, 4, "dead", NULL, &failure));
    expect_totals(jobs.topic, 3, 3, 0);

    OK(walrus_cursor_cancel(jobs.cursor, &(struct walrus_run){0, 7}, 1, NULL, &failure));
    expect_totals(jobs.topic, 3, 3, 2);
    assert_int_equal(activity_of(jobs.topic).recent_answers, 6);
    assert_int_equal(activity_of(jobs.topic).recent_failures, 3);
    close_jobs(*state, jobs);
}

static void a_job_that_was_not_tried_has_not_failed(void **state)
{
    struct jobs jobs = open_jobs(*state, 5);
    take_job(jobs.cursor, &plain, 0, 1);
    OK(walrus_cursor_release(jobs.cursor, 0, 1, &failure));
    take_job(jobs.cursor, &plain, 0, 1);
    OK(walrus_cursor_snooze(jobs.cursor, 0, 1, 3600000, &failure));
    take_expect(jobs.cursor, 3, 0, 1, 3); /* as a reader does, whose output is then closed */
    OK(walrus_cursor_give_back(jobs.cursor, 2, 2, &failure));
    FAILS(WALRUS_E_RANGE, walrus_cursor_reject(jobs.cursor, 4, 1, &plain, NULL, &failure));
    struct walrus_cursor *reader = open_cursor(jobs.topic, &strict);
    take_expect(reader, 2, 0, 2, 2);
    close_cursor(reader);
    expect_totals(jobs.topic, 0, 0, 0);
    close_jobs(*state, jobs);
}

static void a_timeout_and_a_lost_worker_are_failures(void **state)
{
    struct jobs jobs = open_jobs(*state, 1);
    struct walrus_cursor *worker = open_cursor(jobs.topic, &strict);
    take_job(worker, &plain, 0, 1);
    close_cursor(worker);
    expect_totals(jobs.topic, 0, 1, 0);
    take_job(jobs.cursor, &(struct walrus_queue_settings){.job_timeout_ms = 1}, 0, 2);
    while (queue_of(jobs.topic).in_flight > 0)
        sched_yield();
    expect_totals(jobs.topic, 0, 2, 0);
    expect_totals(jobs.topic, 0, 2, 0);
    close_jobs(*state, jobs);
}

static void a_lost_batch_is_one_attempt(void **state)
{
    struct jobs jobs = open_jobs(*state, 9);
    struct walrus_cursor *worker = open_cursor(jobs.topic, &strict);
    for (uint64_t sequence = 0; sequence < 9; sequence++)
        take_job(worker, &plain, sequence, 1);
    close_cursor(worker);
    expect_totals(jobs.topic, 0, 9, 0);
    assert_int_equal(activity_of(jobs.topic).recent_failures, 1);
    close_jobs(*state, jobs);
}

static void successes_push_failures_out_of_the_recent_answers(void **state)
{
    struct jobs jobs = open_jobs(*state, WALRUS_RECENT_ANSWERS + 1);
    take_job(jobs.cursor, &plain, 0, 1);
    OK(walrus_cursor_dead_letter(jobs.cursor, 0, "dead", NULL, &failure));
    for (uint64_t sequence = 1; sequence <= WALRUS_RECENT_ANSWERS; sequence++) {
        assert_int_equal(activity_of(jobs.topic).recent_failures, 1);
        take_job(jobs.cursor, &plain, sequence, 1);
        acknowledge(jobs.cursor, sequence, 1);
    }
    assert_int_equal(activity_of(jobs.topic).recent_failures, 0);
    assert_int_equal(activity_of(jobs.topic).recent_answers, WALRUS_RECENT_ANSWERS);
    close_jobs(*state, jobs);
}

static int describe(const struct walrus_worker *worker, void *text)
{
    (void)snprintf(strchr(text, '\0'), 64, "%u@%s %d %d %d;", (unsigned)worker->pid, worker->machine,
                   (int)worker->is_busy, (int)worker->held_entries, (int)worker->first_held);
    return 0;
}

static void expect_workers(struct walrus_topic *topic, const char *expected)
{
    char text[256] = "";
    OK(walrus_workers_list(topic, NULL, describe, text, &failure));
    assert_string_equal(text, expected);
}

static void each_open_handle_is_a_worker(void **state)
{
    struct jobs jobs = open_jobs(*state, 5);
    struct walrus_cursor *worker = open_cursor(jobs.topic, &strict);
    walrus_cursor_set_worker(worker, 4711, "web1");
    take_expect(worker, 3, 0, 0, 3);
    acknowledge(worker, 0, 1);
    expect_workers(jobs.topic, "0@ 0 0 -1;4711@web1 1 2 1;");
    assert_int_equal(activity_of(jobs.topic).workers, 2);
    assert_int_equal(activity_of(jobs.topic).busy_workers, 1);
    close_cursor(worker);
    expect_workers(jobs.topic, "0@ 0 0 -1;");
    FAILS(WALRUS_E_NOT_FOUND, walrus_workers_list(jobs.topic, "missing", describe, NULL, &failure));
    close_jobs(*state, jobs);
}

static void workers_that_restart_in_turn_hide_no_stall(void **state)
{
    const uint64_t stall_ns = 20000000;
    struct jobs jobs = open_jobs(*state, 2);
    read_expect(jobs.cursor, 1, 0, 1);
    while (activity_of(jobs.topic).quiet_ns < stall_ns)
        sched_yield();
    struct walrus_cursor *successor = open_cursor(jobs.topic, &strict);
    close_cursor(jobs.cursor);
    jobs.cursor = successor;
    assert_true(activity_of(jobs.topic).quiet_ns >= stall_ns);
    close_jobs(*state, jobs);
}

static void kafka_members_have_no_handle(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 2);
    read_expect(jobs.cursor, 1, 0, 1);
    close_cursor(jobs.cursor);
    assert_false(activity_of(jobs.topic).has_kafka_members);
    OK(walrus_group_reserve(temp->log, "default", 0, 3600000, &failure));
    assert_true(activity_of(jobs.topic).has_kafka_members);
    assert_int_equal(activity_of(jobs.topic).workers, 0);
    walrus_topic_close(jobs.topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {LOG_TEST(each_end_of_a_job_counts_once),
                                       LOG_TEST(a_job_that_was_not_tried_has_not_failed),
                                       LOG_TEST(a_timeout_and_a_lost_worker_are_failures),
                                       LOG_TEST(a_lost_batch_is_one_attempt),
                                       LOG_TEST(successes_push_failures_out_of_the_recent_answers),
                                       LOG_TEST(each_open_handle_is_a_worker),
                                       LOG_TEST(workers_that_restart_in_turn_hide_no_stall),
                                       LOG_TEST(kafka_members_have_no_handle)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
