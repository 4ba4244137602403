/*
 * test_quiet_topics.c - topics that get few lines are small too, and keep to their age limit.
 *
 * The clocks and the disk are simulated, and the test does the work of the log's threads.
 */
#include "cases.h"

#include <time.h>

#include "base/clock.h"
#include "store/retain/janitor.h"
#include "store/pack/packer.h"
#include "store/state/log_state.h"

#define DAY_MINUTES (24U * 60)
#define GZIP_PERCENT 5U /* of the lines of append_visits(), rounded up */

static time_t seconds_ahead;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);

int __wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
    int rc = __real_clock_gettime(clock, now);
    now->tv_sec += seconds_ahead;
    return rc;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void pass_minutes(struct temp_log *temp, unsigned minutes)
{
    enum { LOOKS = 4 };
    for (unsigned i = 0; i < LOOKS; i++) {
        seconds_ahead += (time_t)minutes * 60 / LOOKS;
        while (packer_look(&temp->log->packer, clock_realtime_ns()))
            continue;
        janitor_look(&temp->log->janitor, clock_realtime_ns());
    }
}

/* A topic may take one and a half times what gzip needs, and 128 KiB. */
static void assert_small(struct walrus_topic *topic, unsigned day)
{
    uint64_t text_bytes = info_of(topic).next_offset;
    uint64_t disk_bytes = space_of(topic).disk_bytes;
    uint64_t allowed_bytes = text_bytes * GZIP_PERCENT / 100 * 3 / 2 + 128 * KIB;
    if (disk_bytes > allowed_bytes)
        fail_msg("the topic is too large on day %u: %" PRIu64 " KiB for %" PRIu64 " KiB of text; allowed are %" PRIu64,
                 day, disk_bytes / KIB, text_bytes / KIB, allowed_bytes / KIB);
}

static void write_for_days(struct temp_log *temp, unsigned days, size_t lines, unsigned every_minutes)
{
    open_without_threads(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    for (unsigned day = 1; day <= days; day++) {
        for (unsigned minute = 0; minute < DAY_MINUTES; minute += every_minutes) {
            OK(append_visits(topic, lines, &failure));
            pass_minutes(temp, every_minutes);
        }
        assert_small(topic, day);
    }
    close_with_topic(temp, topic);
}

static void a_line_every_ten_minutes_stays_small(void **state)
{
    write_for_days(*state, 14, 1, 10);
}

static void a_line_each_minute_stays_small(void **state)
{
    write_for_days(*state, 30, 1, 1);
}

static void thirty_lines_in_each_write_stay_small(void **state)
{
    write_for_days(*state, 30, 30, 30);
}

/* Each round does what `walrus produce` does without a daemon. */
static void a_command_every_few_minutes_keeps_its_topic_small(void **state)
{
    enum { EVERY_MINUTES = 10, LINES = 200 };
    struct temp_log *temp = *state;
    for (unsigned minute = 0; minute < DAY_MINUTES; minute += EVERY_MINUTES) {
        open_without_threads(temp);
        struct walrus_topic *topic = line_topic(temp, "t");
        OK(append_visits(topic, LINES, &failure));
        (void)walrus_compress_due(temp->log);
        close_with_topic(temp, topic);
        seconds_ahead += (time_t)EVERY_MINUTES * 60;
    }
    open_without_threads(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    assert_small(topic, 1);
    close_with_topic(temp, topic);
}

static void a_slow_topic_is_packed_after_an_idle_day(void **state)
{
    enum { DAYS = 10 };
    struct temp_log *temp = *state;
    open_without_threads(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    for (unsigned hour = 0; hour < DAYS * 24; hour++) {
        OK(append_visits(topic, 12, &failure));
        pass_minutes(temp, 60);
    }
    pass_minutes(temp, DAY_MINUTES);
    assert_small(topic, DAYS + 1);
    close_with_topic(temp, topic);
}

static void an_age_limit_is_exceeded_by_at_most_a_quarter(void **state)
{
    enum { LIMIT_MINUTES = 60, SECOND_LINE_MINUTES = 55, END_MINUTES = 76 };
    struct temp_log *temp = *state;
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, LIMIT_MINUTES * UINT64_C(60000)};
    open_without_threads(temp);
    struct walrus_topic *single = line_topic(temp, "single");
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(append_visits(single, 1, &failure));
    OK(append_visits(topic, 1, &failure));
    pass_minutes(temp, SECOND_LINE_MINUTES);
    OK(append_visits(topic, 1, &failure));
    pass_minutes(temp, END_MINUTES - SECOND_LINE_MINUTES);
    assert_int_equal(info_of(single).first_sequence, 1);
    if (info_of(topic).first_sequence == 0)
        fail_msg("a limit of %d minutes keeps a line for %d", LIMIT_MINUTES, END_MINUTES);
    assert_int_equal(info_of(topic).first_sequence, 1);
    walrus_topic_close(single);
    close_with_topic(temp, topic);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_line_every_ten_minutes_stays_small),     LOG_TEST(a_line_each_minute_stays_small),
        LOG_TEST(thirty_lines_in_each_write_stay_small),    LOG_TEST(a_command_every_few_minutes_keeps_its_topic_small),
        LOG_TEST(a_slow_topic_is_packed_after_an_idle_day), LOG_TEST(an_age_limit_is_exceeded_by_at_most_a_quarter),
    };
    choose_case(argc, argv);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
