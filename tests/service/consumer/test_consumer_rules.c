/* When a consumer takes with the rules of its last take, and when it reads them first. */
#include "service/consumer/consumer_rig.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {RIG_TEST(rules_are_read_only_at_first_and_after_a_change),
                                       RIG_TEST(a_dead_letter_needs_rules_that_were_read)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
