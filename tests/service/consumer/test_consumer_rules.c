/* When a consumer takes with the rules of its last take, and when it reads them first. */
#include "service/consumer/consumer_rig.h"

#include <walrus/walrus_replica.h>

#include "service/base/clock.h"
#include "service/consumer/guessed_rules.h"
#include "tests/service/sample_settings.h"

#define HOUR_MS 3600000
#define SOME_USER 1000

static unsigned read_count;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses this name */
bool __wrap_service_lookups_wait(const struct service *service);

/* The local log stands for a cluster. */
bool __wrap_service_lookups_wait(const struct service *service)
{
    (void)service;
    return true;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static enum walrus_code read_rules(void *context, struct consumer_rules *rules, struct walrus_error *error)
{
    read_count++;
    *rules = (struct consumer_rules){.settings = *(const struct walrus_queue_settings *)context};
    (void)error;
    return WALRUS_OK;
}

/* Gives the group these settings, takes a job and settles it. Returns its sequence. */
static uint64_t run_job(struct consumer *worker, struct walrus_queue_settings settings, enum consumer_outcome outcome,
                        struct consumer_tally *tally)
{
    const struct rule_source source = {.read = read_rules, .context = &settings, .uid = SOME_USER, .is_far = true};
    struct consumer_rules rules = {0};
    OK(set_group_queue(rig_log, "default", &settings, NULL));
    read_count = 0;
    OK(consumer_take_by_rules(worker, &source, &rules, &rig_entries, tally, NULL));
    assert_int_equal(rules.settings.job_timeout_ms, settings.job_timeout_ms);
    assert_int_equal(rules.settings.max_deliveries, settings.max_deliveries);
    OK(consumer_settle(worker, outcome, &rules, tally, NULL));
    return rig_first();
}

static void rules_are_read_only_at_first_and_after_a_change(void **state)
{
    (void)state;
    const struct walrus_queue_settings timed = {.job_timeout_ms = HOUR_MS};
    struct consumer *worker = rig_open(CONSUMER_HOLDS);
    struct consumer_tally tally = {0};
    assert_int_equal(run_job(worker, (struct walrus_queue_settings){0}, CONSUMER_ACKNOWLEDGE, &tally), 0);
    assert_int_equal(read_count, 1);
    assert_int_equal(run_job(worker, (struct walrus_queue_settings){0}, CONSUMER_ACKNOWLEDGE, &tally), 1);
    assert_int_equal(read_count, 0);
    assert_int_equal(run_job(worker, timed, CONSUMER_ACKNOWLEDGE, &tally), 2);
    assert_int_equal(read_count, 1);
    assert_int_equal(run_job(worker, timed, CONSUMER_ACKNOWLEDGE, &tally), 3);
    assert_int_equal(read_count, 0);
    OK(consumer_close(worker, NULL));
}

static void a_dead_letter_needs_rules_that_were_read(void **state)
{
    (void)state;
    const struct walrus_queue_settings limited = {.max_deliveries = 3, .dead_letter = "dead"};
    struct consumer *worker = rig_open(CONSUMER_HOLDS);
    struct consumer_tally tally = {0};
    assert_int_equal(run_job(worker, limited, CONSUMER_GIVE_BACK, &tally), 0);
    assert_int_equal(run_job(worker, limited, CONSUMER_GIVE_BACK, &tally), 0);
    assert_int_equal(read_count, 0);
    assert_int_equal(run_job(worker, limited, CONSUMER_GIVE_BACK, &tally), 0);
    assert_int_equal(read_count, 1); /* the timeout of a last delivery would move the job */
    assert_int_equal(run_job(worker, limited, CONSUMER_ACKNOWLEDGE, &tally), 1);
    assert_int_equal(read_count, 1);
    assert_int_equal(tally.dead_letters, 1);
    OK(consumer_close(worker, NULL));
}

static void note_due(const struct service_job *job, void *due_ns)
{
    ((uint64_t *)due_ns)[job->sequence] = job->due_ns;
}

/* Nothing tells the consumer of the extension, as after an outage. */
static void a_restart_keeps_what_an_outage_may_have_added(void **state)
{
    static const uint32_t timeouts_ms[] = {WALRUS_OUTAGE_GRACE_MS / 2, HOUR_MS, 0};
    const uint64_t grace_ns = WALRUS_OUTAGE_GRACE_MS * UINT64_C(1000000);
    struct consumer *worker = rig_open(CONSUMER_HOLDS);
    uint64_t due_ns[3] = {0};
    struct service_job_page page = {.states = WALRUS_JOB_HELD, .visit = note_due, .context = due_ns};
    (void)state;
    for (size_t i = 0; i < 3; i++) {
        const struct consumer_rules rules = {.settings.job_timeout_ms = timeouts_ms[i]};
        OK(consumer_take(worker, &rules, &rig_entries, &(struct consumer_tally){0}, NULL));
        if (i == 0)
            OK(service_cursor_extend(consumer_cursor(worker), 0, 1, WALRUS_OUTAGE_GRACE_MS, NULL));
    }
    const uint64_t before_ns = realtime_ns();
    worker = rig_restart(worker, CONSUMER_HOLDS, NULL);
    OK(service_jobs_list(rig_topic, NULL, &page, NULL));
    assert_in_range(due_ns[0], before_ns + grace_ns - grace_ns / 100, realtime_ns() + grace_ns + grace_ns / 100);
    assert_true(due_ns[1] > before_ns + 100 * grace_ns);
    assert_int_equal(due_ns[2], 0);
    OK(consumer_close(worker, NULL));
}

int main(void)
{
    const struct CMUnitTest tests[] = {RIG_TEST(rules_are_read_only_at_first_and_after_a_change),
                                       RIG_TEST(a_dead_letter_needs_rules_that_were_read),
                                       RIG_TEST(a_restart_keeps_what_an_outage_may_have_added)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
