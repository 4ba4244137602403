/* Shard 2 moves while a worker holds jobs there. No other worker may get them, and none may be held for ever. */
#include "moved_jobs.h"

#include "fake_cluster.h"
#include "network/remote/router/router_state.h"
#include "tests/service/conformance/cases.h"

#define HOUR_MS 3600000U
#define HOUR_NS (UINT64_C(1000000) * HOUR_MS)
#define WORKER_PID 4321

static const struct walrus_read_limits all = {.max_bytes = 1 << 16};

static struct service_cursor *open_worker(const char *name, const char *jobs)
{
    const struct service_worker worker = {WORKER_PID, "machine"};
    struct service_cursor *cursor = NULL;
    fake.next_shard = 2;
    struct service_topic *opened = open_topic(name, WALRUS_CREATE);
    if (jobs[0] != '\0')
        append_letters(opened, jobs);
    OK(service_cursor_open_for(opened, "default", NULL, &worker, &cursor, &error));
    service_topic_close(opened);
    return cursor;
}

/* With `queue` NULL, the group's settings apply. */
static void expect_jobs(struct service_cursor *cursor, const struct walrus_queue_settings *queue, const char *jobs)
{
    struct walrus_entries taken = {0};
    OK(service_cursor_take_jobs(cursor, &all, 0, queue, &taken, NULL, &error));
    expect_entries(&taken, jobs);
    walrus_entries_free(&taken);
}

static void expect_for_others(const char *name, const char *jobs)
{
    struct service_cursor *other = open_worker(name, "");
    expect_jobs(other, NULL, jobs);
    OK(service_cursor_close(other, &error));
}

static int note_worker(const struct service_cursor_report *report, void *pid)
{
    *(uint32_t *)pid = report->held_worker.pid;
    return 0;
}

void test_a_forced_move_keeps_every_job_and_its_worker(void **state)
{
    uint32_t pid = 0;
    const struct service_report_reader reader = {.report = note_worker, .context = &pid};
    (void)state;
    struct service_cursor *cursor = open_worker("jobs", "abcde");
    expect_jobs(cursor, NULL, "abcde");
    OK(service_cursor_acknowledge(cursor, 1, 1, &error));

    /* The second move is by an exchange. The other two have to claim the jobs again. */
    fake.exchange = EXCHANGE_IS_UNKNOWN;
    OK(router_hand_over(service, 2, &error));
    fake.exchange = EXCHANGE_WORKS;
    OK(router_attach(service, 2, fake.shards[2].service, &error));
    expect_for_others("jobs", "");
    fake.exchange = EXCHANGE_IS_LOST;
    router_detach(service, 2);
    expect_for_others("jobs", "");

    OK(service_topic_reports(service, (char *[]){"jobs"}, 1, &reader, &error));
    assert_int_equal(pid, WORKER_PID);
    OK(service_cursor_acknowledge(cursor, 2, 3, &error));
    OK(service_cursor_acknowledge(cursor, 0, 1, &error));
    OK(service_cursor_close(cursor, &error));
}

void test_a_forced_move_keeps_the_timeout_of_a_job(void **state)
{
    const struct walrus_queue_settings queue = {.job_timeout_ms = HOUR_MS};
    const struct group_rules rules = {.queue.job_timeout_ms = 3 * HOUR_MS};
    (void)state;
    OK(service_group_set_rules(service, "default", &rules, group_rules_with_companions(RULE_BIT(GROUP_JOB_TIMEOUT)),
                               &error));
    struct service_cursor *with_own = open_worker("own", "a");
    struct service_cursor *with_groups = open_worker("groups", "b");
    expect_jobs(with_own, &queue, "a");
    expect_jobs(with_groups, NULL, "b");
    router_detach(service, 2);
    OK(router_attach(service, 2, fake.shards[2].service, &error));

    fake.shards[2].clock_lead_ns = 2 * HOUR_NS;
    expect_for_others("own", "a");
    expect_for_others("groups", "");
    fake.shards[2].clock_lead_ns = 4 * HOUR_NS;
    expect_for_others("groups", "b");
    OK(service_cursor_close(with_own, &error));
    OK(service_cursor_close(with_groups, &error));
}

static bool is_here(void)
{
    return shard_is_local(&((struct router *)service->own)->shards[2]);
}

void test_a_move_without_a_majority_changes_nothing(void **state)
{
    (void)state;
    fake.exchange = EXCHANGE_WORKS;
    struct service_cursor *cursor = open_worker("jobs", "a");
    expect_jobs(cursor, NULL, "a");
    fake.shards[2].is_down = true;
    assert_int_not_equal(router_hand_over(service, 2, &error), WALRUS_OK);
    assert_true(is_here());
    fake.shards[2].is_down = false;

    OK(router_hand_over(service, 2, &error));
    fake.shards[2].is_down = true;
    assert_int_not_equal(router_attach(service, 2, fake.shards[2].service, &error), WALRUS_OK);
    assert_false(is_here());
    fake.shards[2].is_down = false;

    expect_for_others("jobs", "");
    OK(service_cursor_acknowledge(cursor, 0, 1, &error));
    OK(service_cursor_close(cursor, &error));
}

void test_a_dead_cursor_does_not_stop_a_move(void **state)
{
    uint32_t deliveries = 0;
    (void)state;
    fake.exchange = EXCHANGE_WORKS;
    struct service_cursor *dead = open_worker("gone", "x");
    struct service_cursor *cursor = open_worker("jobs", "a");
    expect_jobs(cursor, NULL, "a");
    OK(service_topic_delete(service, "gone", &error));
    OK(service_cursor_close(open_worker("gone", "y"), &error));
    OK(router_hand_over(service, 2, &error));

    OK(service_cursor_deliveries(cursor, 0, &deliveries, &error));
    assert_int_equal(deliveries, 1);
    OK(service_cursor_acknowledge(cursor, 0, 1, &error));
    FAILS(WALRUS_E_DELETED, service_cursor_set(dead, 1, &error));
    expect_for_others("gone", "y");
    OK(service_cursor_close(dead, &error));
    OK(service_cursor_close(cursor, &error));
}

void test_a_cursor_that_closes_in_an_interrupted_move_frees_its_job(void **state)
{
    (void)state;
    struct service_cursor *cursor = open_worker("jobs", "a");
    expect_jobs(cursor, NULL, "a");
    fake.exchange = EXCHANGE_IS_UNANSWERED;
    FAILS(WALRUS_E_TIMED_OUT, router_hand_over(service, 2, &error));
    FAILS(WALRUS_E_TIMED_OUT, router_hand_over(service, 2, &error));
    expect_for_others("jobs", "");
    OK(service_cursor_close(cursor, &error));
    expect_for_others("jobs", "a");
}

void test_a_topic_is_not_taken_for_deleted_in_an_outage(void **state)
{
    (void)state;
    fake.next_shard = 2;
    struct service_topic *jobs = open_topic("jobs", WALRUS_CREATE);
    router_detach(service, 2);
    OK(router_attach(service, 2, fake.shards[2].service, &error));
    fake.shards[2].is_down = true;
    FAILS(WALRUS_E_IO, service_append(jobs, "a", 1, 0, NULL, &error));
    fake.shards[2].is_down = false;
    append_letters(jobs, "a");
    service_topic_close(jobs);
}

void test_a_pending_append_reports_its_failure(void **state)
{
    const struct walrus_slice job = {"a", 1};
    struct walrus_pending pending;
    (void)state;
    fake.next_shard = 2;
    struct service_topic *jobs = open_topic("jobs", WALRUS_CREATE);
    fake.shards[2].parks = true;
    OK(service_append_start(jobs, &job, 1, 0, &pending, NULL, &error));
    OK(service_topic_delete(service, "jobs", &error));
    fake_complete(&fake.shards[2]);
    FAILS(WALRUS_E_DELETED, service_append_complete(jobs, &pending, &error));
    service_topic_close(jobs);
}
