/* test_queue_condition.c - the word for a queue's figures, and the command that helps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "service/core/copy.h"
#include "service/report/queue_condition.h"

#define SECONDS(count) ((uint64_t)(count)*1000000000U)

static void expect(const char *name, struct service_cursor_report report)
{
    report.cursor.handle_count = report.activity.workers;
    assert_string_equal(queue_condition_name(queue_condition_of(&report)), name);
}

#define EXPECT(name, ...) expect(name, (struct service_cursor_report){__VA_ARGS__})

static void test_workers_matter_only_for_ready_jobs(void **state)
{
    (void)state;
    EXPECT("idle", .cursor.lag_entries = 0);
    EXPECT("idle", .activity.workers = 1, .activity.quiet_ns = SECONDS(999));
    EXPECT("waiting", .cursor.lag_entries = 3, .backlog.delayed_entries = 1, .schedule.waiting_for_key = 2);
    EXPECT("no workers", .cursor.lag_entries = 3, .backlog.delayed_entries = 2);
    EXPECT("working", .cursor.lag_entries = 3, .activity.workers = 1);
    EXPECT("working", .cursor.lag_entries = 3, .activity.has_kafka_members = true);
    EXPECT("stuck", .cursor.lag_entries = 3, .activity.has_kafka_members = true, .activity.quiet_ns = SECONDS(999),
           .backlog.lag_ns = SECONDS(999));
    EXPECT("working", .cursor.lag_entries = 3, .activity.workers = 1, .backlog = {SECONDS(999), .delayed_entries = 1});
    EXPECT("working", .activity = {.workers = 1, .acknowledged = 1, .quiet_ns = SECONDS(2)});
    EXPECT("paused", .cursor.lag_entries = 3, .is_paused = true);
}

static void test_a_job_is_stuck_when_it_outlasts_the_others(void **state)
{
    (void)state;
#define HELD_FOR(seconds) .cursor.lag_entries = 1, .queue = {.in_flight = 1, .oldest_age_ns = SECONDS(seconds)}
    EXPECT("working", HELD_FOR(29), .activity.workers = 1);
    EXPECT("stuck", HELD_FOR(31), .activity.workers = 1);
    EXPECT("working", HELD_FOR(170), .activity = {.workers = 1, .longest_job_ns = SECONDS(60)});
    EXPECT("stuck", HELD_FOR(190), .activity = {.workers = 1, .longest_job_ns = SECONDS(60)});
}

static void test_workers_are_stuck_when_they_take_nothing(void **state)
{
    (void)state;
#define QUIET_FOR(seconds) .cursor.lag_entries = 1, .activity = {.workers = 1, .quiet_ns = SECONDS(seconds)}
    EXPECT("stuck", QUIET_FOR(31), .backlog.lag_ns = SECONDS(31));
    EXPECT("working", QUIET_FOR(29), .backlog.lag_ns = SECONDS(59));
    EXPECT("behind", QUIET_FOR(29), .backlog.lag_ns = SECONDS(61));
    EXPECT("working", QUIET_FOR(999), .backlog.lag_ns = SECONDS(1)); /* the first job after a calm night */
    EXPECT("behind", QUIET_FOR(999), .backlog.lag_ns = SECONDS(999), .schedule.is_at_limit = true);
    EXPECT("limited", QUIET_FOR(999), .backlog.lag_ns = SECONDS(999), .limits.is_limited = true);
    EXPECT("idle", .activity.workers = 1, .limits.is_limited = true);
    EXPECT("no workers", .cursor.lag_entries = 1, .limits.is_limited = true);
    EXPECT("stuck", .cursor.lag_entries = 2, .queue = {.in_flight = 1, .oldest_age_ns = SECONDS(31)},
           .activity.workers = 1, .limits.is_limited = true);
#define ONE_IS_DUE_LATER .cursor.lag_entries = 2, .backlog = {SECONDS(999), .delayed_entries = 1}
    EXPECT("behind", ONE_IS_DUE_LATER, .activity.workers = 1, .ready_ns = SECONDS(61));
    EXPECT("working", ONE_IS_DUE_LATER, .activity = {.workers = 1, .quiet_ns = SECONDS(999)}, .ready_ns = SECONDS(1));
}

static void test_failing_needs_many_recent_failures(void **state)
{
    (void)state;
    EXPECT("idle", .activity = {.recent_answers = 2, .recent_failures = 2});
    EXPECT("failing", .activity = {.recent_answers = 3, .recent_failures = 3});
    EXPECT("idle", .activity = {.recent_answers = 16, .recent_failures = 7});
    EXPECT("failing", .activity = {.recent_answers = 16, .recent_failures = 8});
    EXPECT("idle", .activity = {.recent_answers = 16, .recent_failures = 16, .last_failure_age_ns = SECONDS(301)});
}

#define PIPE .cursor.group = "pipe:a:b", .limits = {.is_limited = true, .is_serial = true}
#define SERIAL .cursor.group = "g", .limits = {.is_limited = true, .is_serial = true}
#define COPY .cursor.group = "copy:hub:8080:web1"

static void test_a_pipe_is_not_limited_by_its_own_order(void **state)
{
    (void)state;
#define BACKLOG(seconds) .cursor.lag_entries = 9, .queue.in_flight = 1, .backlog.lag_ns = SECONDS(seconds)
    EXPECT("working", PIPE, BACKLOG(1), .activity.workers = 2);
    EXPECT("behind", PIPE, BACKLOG(61), .activity.workers = 2);
    EXPECT("behind", SERIAL, BACKLOG(61), .activity.workers = 1);
    EXPECT("limited", SERIAL, BACKLOG(61), .activity.workers = 2);
    EXPECT("limited", .cursor.group = "pipe:a:b", .limits.is_limited = true, BACKLOG(61), .activity.workers = 1);
}

static void test_one_failure_stops_a_pipe(void **state)
{
    (void)state;
    EXPECT("no workers", PIPE, .cursor.lag_entries = 1);
    EXPECT("failing", PIPE, .cursor.lag_entries = 1, .activity.has_just_failed = true);
    EXPECT("failing", SERIAL, .cursor.lag_entries = 1, .activity.has_just_failed = true);
    EXPECT("failing", PIPE, .cursor.lag_entries = 1,
           .activity = {.workers = 1, .has_just_failed = true, .quiet_ns = SECONDS(4)});
#define RESTS .cursor = {"pipe:a:b", .lag_entries = 1}, .activity = {.workers = 1, .quiet_ns = SECONDS(4)}
    EXPECT("failing", RESTS, .queue.waiting_again = 1);
    EXPECT("working", RESTS);
    EXPECT("idle", PIPE, .activity.has_just_failed = true);
    EXPECT("no workers", .cursor.lag_entries = 1, .activity.has_just_failed = true);
    EXPECT("idle", PIPE, .topic = "out/pipe:a:b.tick", .cursor.lag_entries = 1);
    EXPECT("no workers", PIPE, .topic = "clock.tick", .cursor.lag_entries = 1);
}

static void test_a_copy_needs_no_worker(void **state)
{
    (void)state;
#define LAGS(age, quiet) .cursor.lag_entries = 1, .backlog.lag_ns = SECONDS(age), .activity.quiet_ns = SECONDS(quiet)
    EXPECT("idle", COPY, .activity.quiet_ns = SECONDS(999));
    EXPECT("working", COPY, LAGS(1, 999));
    EXPECT("working", COPY, LAGS(59, 1));
    EXPECT("behind", COPY, LAGS(61, 1));
    EXPECT("stuck", COPY, LAGS(31, 31), .backlog.delayed_entries = 1);
    EXPECT("stuck", COPY, LAGS(1, 1), .copier_state = COPIER_UNREACHABLE);
    EXPECT("idle", COPY, .copier_state = COPIER_UNREACHABLE);
    EXPECT("failing", COPY, .copier_state = COPIER_CONFLICT);

    char text[COPIER_STATE_TEXT_BYTES];
    assert_int_equal(copier_state_read(copier_state_write(COPIER_CONFLICT, text)), COPIER_CONFLICT);
    assert_int_equal(copier_state_read("unreachable 1"), COPIER_STOPPED);
    assert_int_equal(copier_state_read("of a Kafka client"), COPIER_RUNS);
}

static void test_dead_letters_need_no_worker(void **state)
{
    (void)state;
    EXPECT("waiting", .cursor.lag_entries = 1, .has_letters = true);
}

static void test_no_text_or_command_takes_an_entry(void **state)
{
    static const char *const groups[] = {"default", "pipe:a:b", "copy:hub"};
    (void)state;
    for (unsigned i = 0; i < 3 * 2 * QUEUE_CONDITION_COUNT; i++) {
        const struct service_cursor_report report = {.topic = "t", .cursor = {groups[i % 3], .lag_entries = i / 3 % 2}};
        struct buffer text = {0};
        queue_explain(&text, i / 6, &report);
        queue_advise(&text, i / 6, &report);
        buffer_append(&text, "", 1);
        assert_null(strstr(text.chars, "consume"));
        buffer_free(&text);
    }
}

static void expect_advice(enum queue_condition condition, const char *topic, const char *group, const char *expected)
{
    struct buffer text = {0};
    queue_advise(&text, condition,
                 &(struct service_cursor_report){.topic = topic, .cursor = {.group = group, .lag_entries = 1}});
    buffer_append(&text, "", 1);
    assert_string_equal(text.chars, expected);
    buffer_free(&text);
}

static void test_names_stay_words_in_a_command(void **state)
{
    (void)state;
    expect_advice(QUEUE_WORKING, "t", "g", "");
    expect_advice(QUEUE_PAUSED, "t", "-g", " group resume -- -g");
    expect_advice(QUEUE_FAILING, "a/b", "default", " job ls a/b");
    expect_advice(QUEUE_FAILING, "$(reboot)", "a b", " job ls -g 'a b' '$(reboot)'");
    expect_advice(QUEUE_FAILING, "a';b\n", "default", " job ls $'a\\x27\\x3bb\\x0a'");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_workers_matter_only_for_ready_jobs),
                                       cmocka_unit_test(test_a_job_is_stuck_when_it_outlasts_the_others),
                                       cmocka_unit_test(test_workers_are_stuck_when_they_take_nothing),
                                       cmocka_unit_test(test_failing_needs_many_recent_failures),
                                       cmocka_unit_test(test_a_pipe_is_not_limited_by_its_own_order),
                                       cmocka_unit_test(test_one_failure_stops_a_pipe),
                                       cmocka_unit_test(test_a_copy_needs_no_worker),
                                       cmocka_unit_test(test_dead_letters_need_no_worker),
                                       cmocka_unit_test(test_no_text_or_command_takes_an_entry),
                                       cmocka_unit_test(test_names_stay_words_in_a_command)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
