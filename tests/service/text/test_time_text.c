/* Relative and local times. test_offset_text.c has the formats of dates. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "service/parse/offset_text.h"
#include "service/parse/time_text.h"

/* In 2026, this zone skips from 02:00 to 03:00 on March 29, and goes back from 03:00 to 02:00 on October 25. */
#define BERLIN "CET-1CEST,M3.5.0,M10.5.0/3"
/* This one skips from 00:00 to 01:00 on March 8. */
#define HAVANA "CST5CDT,M3.2.0/0,M11.1.0/1"

static struct time_context context_at(const char *zone, const char *now)
{
    struct time_context context = {0};
    struct typed_time time;
    assert_int_equal(setenv("TZ", zone, 1), 0);
    tzset();
    assert_null(time_text_parse(now, &context, &time));
    context.now_ns = time.time_ns;
    return context;
}

/* `utc` is the start of what time_text() writes. */
static void expect_utc(uint64_t time_ns, const char *utc)
{
    char text[TIME_TEXT_MAX];
    time_text(time_ns, text);
    text[strlen(utc)] = '\0';
    assert_string_equal(text, utc);
}

static void expect(const struct time_context *context, const char *text, const char *utc, enum time_doubt doubt)
{
    struct typed_time time;
    printf("%s\n", text);
    assert_null(time_text_parse(text, context, &time));
    expect_utc(time.time_ns, utc);
    assert_int_equal(time.doubt, doubt);
}

static void expect_refusal(const struct time_context *context, const char *text, const char *part)
{
    struct typed_time time;
    printf("%s\n", text);
    const char *reason = time_text_parse(text, context, &time);
    assert_non_null(reason);
    assert_non_null(strstr(reason, part));
}

static void relative_times_count_from_now(void **state)
{
    (void)state;
    const struct time_context context = context_at(BERLIN, "2026-01-31T12:00Z");
    expect(&context, "Now", "2026-01-31T12:00:00", TIME_CERTAIN);
    expect(&context, "+1h30m", "2026-01-31T13:30:00", TIME_CERTAIN);
    expect(&context, "-1.5h", "2026-01-31T10:30:00", TIME_CERTAIN);
    expect(&context, "2 days ago", "2026-01-29T12:00:00", TIME_CERTAIN);
    expect(&context, "-30000days", "1970-01-01T00:00:00", TIME_CERTAIN);
    expect(&context, "+200000days", "2262-", TIME_CERTAIN);
    expect_refusal(&context, "+5", "unit");
    expect_refusal(&context, "+", "unit");
}

static void dates_agree_with_the_c_library(void **state)
{
    (void)state;
    const struct time_context context = context_at("UTC", "2026-01-31T12:00Z");
    for (int year = 1970; year <= 2261; year++) {
        for (int month = 0; month <= 13; month++) {
            for (int day = 0; day <= 32; day++) {
                char text[40];
                struct typed_time time;
                struct tm parts = {.tm_year = year - 1900, .tm_mon = month - 1, .tm_mday = day};
                uint64_t seconds = (uint64_t)timegm(&parts);
                bool exists = parts.tm_mon == month - 1 && parts.tm_mday == day;
                snprintf(text, sizeof text, "%d-%d-%d", year, month, day);
                assert_int_equal(time_text_parse(text, &context, &time) == NULL, exists);
                assert_true(!exists || time.time_ns == seconds * 1000000000);
            }
        }
    }
}

static void a_time_without_a_zone_is_local(void **state)
{
    (void)state;
    const struct time_context context = context_at(BERLIN, "2026-01-31T12:00Z");
    expect(&context, "2026-01-31 12:00", "2026-01-31T11:00:00", TIME_CERTAIN);
    expect(&context, "2026-01-31", "2026-01-30T23:00:00", TIME_CERTAIN);
    expect(&context, "Sat Jan 31 12:00:00 2026", "2026-01-31T11:00:00", TIME_CERTAIN);
    expect(&context, "Sat Jan 31 12:00:00 UTC 2026", "2026-01-31T12:00:00", TIME_CERTAIN);
    expect(&context, "2026-01-31 12:00+00:00", "2026-01-31T12:00:00", TIME_CERTAIN);
    expect(&context, "@1769860800", "2026-01-31T12:00:00", TIME_CERTAIN);
}

static void local_uses_the_offset_of_its_date(void **state)
{
    (void)state;
    const struct time_context context = context_at(BERLIN, "2026-01-31T12:00Z");
    expect(&context, "2026-01-31 12:00 local", "2026-01-31T11:00:00", TIME_CERTAIN);
    expect(&context, "2026-07-31 12:00:00.5 LOCAL", "2026-07-31T10:00:00.5", TIME_CERTAIN);
    expect(&context, "2026-07-31 local", "2026-07-30T22:00:00", TIME_CERTAIN);
    expect(&context, "20260731T1200 local", "2026-07-31T10:00:00", TIME_CERTAIN);
    expect(&context, "July 31, 2026 1:00 pm local", "2026-07-31T11:00:00", TIME_CERTAIN);
    expect(&context, "09:30 local", "2026-01-31T08:30:00", TIME_CERTAIN);
}

static void days_are_those_of_the_local_calendar(void **state)
{
    (void)state;
    struct time_context context = context_at(BERLIN, "2026-12-31T23:30Z");
    expect(&context, "today", "2026-12-31T23:00:00", TIME_CERTAIN);
    expect(&context, "Yesterday", "2026-12-30T23:00:00", TIME_CERTAIN);
    expect(&context, "tomorrow 09:00", "2027-01-02T08:00:00", TIME_CERTAIN);
    expect(&context, "tomorrow at 9:00:30 pm local", "2027-01-02T20:00:30", TIME_CERTAIN);
    expect_refusal(&context, "tomorrow 09:00 UTC", "local time of day");
    expect_refusal(&context, "tomorrow 9", "local time of day");
    expect_refusal(&context, "tomorrow at", "local time of day");
    expect_refusal(&context, "tomorrow 24:00", "does not exist");
    expect_refusal(&context, "09:30 UTC", "a date and a zone");
    expect_refusal(&context, "tom", "expected a time");
    context = context_at("PST8", "2026-03-01T03:00Z");
    expect(&context, "tomorrow 09:00", "2026-03-01T17:00:00", TIME_CERTAIN);
}

static void daylight_saving_time_changes_the_length_of_a_day(void **state)
{
    (void)state;
    struct time_context context = context_at(BERLIN, "2026-03-28T23:30+01:00");
    expect(&context, "tomorrow 09:00", "2026-03-29T07:00:00", TIME_CERTAIN);
    expect(&context, "tomorrow 01:59:59", "2026-03-29T00:59:59", TIME_CERTAIN);
    expect(&context, "tomorrow 02:30:00.5", "2026-03-29T01:00:00.0", TIME_SKIPPED);
    expect(&context, "tomorrow 03:00", "2026-03-29T01:00:00", TIME_CERTAIN);
    context = context_at(BERLIN, "2026-10-25T23:30+01:00");
    expect(&context, "yesterday", "2026-10-23T22:00:00", TIME_CERTAIN);
    expect(&context, "today 02:30", "2026-10-25T00:30:00", TIME_REPEATED);
    expect(&context, "today 03:00", "2026-10-25T02:00:00", TIME_CERTAIN);
    context = context_at(HAVANA, "2026-03-07T12:00Z");
    expect(&context, "tomorrow", "2026-03-08T05:00:00", TIME_SKIPPED);
}

static void dates_are_read_as_people_type_them(void **state)
{
    (void)state;
    static const char *const texts[][2] = {{"11:15", "2026-03-31T09:15:00"},
                                           {"9pm", "2026-03-31T19:00:00"},
                                           {"11:15 yesterday", "2026-03-30T09:15:00"},
                                           {"20260107", "2026-01-06T23:00:00"},
                                           {"202601071115", "2026-01-07T10:15:00"},
                                           {"20260107 11:15", "2026-01-07T10:15:00"},
                                           {"Jan 5", "2026-01-04T23:00:00"},
                                           {"jan  5 11:15:07", "2026-01-05T10:15:07"},
                                           {"5th January at 9am", "2026-01-05T08:00:00"},
                                           {"Apr 30", "2026-04-29T22:00:00"},
                                           {"May 1", "2025-04-30T22:00:00"},
                                           {"05/Jan/2026:11:15:00 +0000", "2026-01-05T11:15:00"},
                                           {"5-Jan-2026", "2026-01-04T23:00:00"},
                                           {"1 month ago", "2026-02-28T12:00:00"},
                                           {"-2years", "2024-03-31T12:00:00"},
                                           {"+10months", "2027-01-31T12:00:00"},
                                           {"-999y", "1970-01-01T00:00:00"},
                                           {"-1h30m", "2026-03-31T10:30:00"},
                                           {"-6min", "2026-03-31T11:54:00"}};
    struct time_context context = context_at(BERLIN, "2026-03-31T12:00Z");
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        expect(&context, texts[i][0], texts[i][1], TIME_CERTAIN);
    }
    expect(&context, "6m ago", "2026-03-31T11:54:00", TIME_MAY_MEAN_MONTHS);
    expect_refusal(&context, "Feb 30", "does not exist");
    expect_refusal(&context, "20261301", "does not exist");
    expect_refusal(&context, "1/5/2026", "ambiguous");
    context.looks_ahead = true;
    expect(&context, "Jan 5", "2027-01-04T23:00:00", TIME_CERTAIN);
    expect(&context, "Feb 5", "2026-02-04T23:00:00", TIME_CERTAIN);
    expect(&context, "03:00", "2026-04-01T01:00:00", TIME_CERTAIN);
    expect(&context, "9pm", "2026-03-31T19:00:00", TIME_CERTAIN);
    expect(&context, "03:00 today", "2026-03-31T01:00:00", TIME_CERTAIN);
}

static void expect_zone(const char *zone, bool is_valid)
{
    static const char *const texts[] = {
        "today", "2026-01-31", "09:30 local", "2026-01-31 12:00:00 local", "2026-01-31 local:end", "5:today 09:30"};
    printf("TZ=%s\n", zone);
    const struct time_context context = context_at(zone, "2026-01-31T12:00Z");
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct offset from;
        struct offset to;
        assert_ptr_equal(offset_range_from_text(texts[i], &context, &from, &to),
                         is_valid ? NULL : time_text_invalid_tz);
    }
    expect(&context, "2026-01-31 12:00Z", "2026-01-31T12:00:00", TIME_CERTAIN);
}

static void write_file(const char *path, const void *bytes, size_t length)
{
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    assert_int_equal(fwrite(bytes, 1, length, file), length);
    assert_int_equal(fclose(file), 0);
}

static void local_times_need_a_valid_zone(void **state)
{
    (void)state;
    static const char *const valid[] = {"", ":", "UTC", ":UTC", "Etc/UTC", "JST-9", "<+0530>-5:30", BERLIN};
    static const char *const invalid[] = {"Asia/Tokyo", ":Asia/Tokyo", "JST",   "Etc/GMT+9", "+09:00",
                                          "UTC+0530",   "UTC+5.5",     "<+09>", "."};
    /* A zone file with no transitions, one type (UTC itself), and one byte of names. */
    static const char zone_file[51] = {'T', 'Z', 'i', 'f', [39] = 1, [43] = 1};
    char directory[] = "/tmp/walrus-zones-XXXXXX";
    char path[sizeof directory + sizeof "/Here"];
    assert_non_null(mkdtemp(directory));
    assert_int_equal(setenv("TZDIR", directory, 1), 0);
    for (size_t i = 0; i < sizeof valid / sizeof valid[0]; i++) {
        expect_zone(valid[i], true);
    }
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        expect_zone(invalid[i], false);
    }

    snprintf(path, sizeof path, "%s/Here", directory);
    write_file(path, "a table", strlen("a table"));
    expect_zone("Here", false);
    write_file(path, zone_file, sizeof zone_file);
    expect_zone(path, true);
    expect_zone(":Here", true);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(rmdir(directory), 0);
    assert_int_equal(unsetenv("TZDIR"), 0);
}

static void a_target_is_not_counted_into_the_future(void **state)
{
    (void)state;
    static const char *const refused[] = {"+0s", "+1h", "tomorrow", "today 13:01", "13:01 local"};
    static const char *const accepted[] = {"+5", "now", "end", "today 13:00", "2030-01-01", "2030-01-01 local"};
    const struct time_context context = context_at(BERLIN, "2026-01-31T12:00Z");
    struct offset offset;
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        const char *reason = offset_target_from_text(refused[i], strlen(refused[i]), &context, &offset);
        assert_non_null(reason);
        assert_non_null(strstr(reason, "`end`"));
    }
    for (size_t i = 0; i < sizeof accepted / sizeof accepted[0]; i++) {
        assert_null(offset_target_from_text(accepted[i], strlen(accepted[i]), &context, &offset));
    }
}

static void expect_range(const struct time_context *context, const char *text, const char *utc_end)
{
    struct offset from;
    struct offset to;
    printf("%s\n", text);
    assert_null(offset_range_from_text(text, context, &from, &to));
    assert_int_equal(to.kind, OFFSET_TIME);
    expect_utc(to.value, utc_end);
}

static void a_duration_ends_a_range_of_times(void **state)
{
    (void)state;
    const struct time_context context = context_at(BERLIN, "2026-01-31T12:00Z");
    struct offset from;
    struct offset to;
    expect_range(&context, "yesterday:today", "2026-01-30T23:00:00");
    expect_range(&context, "today 09:00:today 10:15", "2026-01-31T09:15:00");
    expect_range(&context, "yesterday 09:00:+1h", "2026-01-30T09:00:00");
    expect_range(&context, "-3h:+1h", "2026-01-31T10:00:00");
    assert_non_null(offset_range_from_text("5:+1h", &context, &from, &to));
    assert_non_null(offset_range_from_text("today 09:00:75", &context, &from, &to));
}

static void some_ranges_resemble_a_time_of_day(void **state)
{
    (void)state;
    static const char *const clocks[] = {"09:30", "9:30", "00:10", "23:59", " 14:05"};
    static const char *const others[] = {"0:10", "5:7", "24:30", "10:60", "10:100", "100:20", "10:+20", "10:", ":30"};
    for (size_t i = 0; i < sizeof clocks / sizeof clocks[0]; i++) {
        assert_true(offset_range_resembles_clock(clocks[i]));
    }
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        assert_false(offset_range_resembles_clock(others[i]));
    }
}

static void some_ranges_end_in_two_times_of_day(void **state)
{
    (void)state;
    assert_true(offset_range_ends_in_two_clocks("yesterday 09:00:10:30"));
    assert_true(offset_range_ends_in_two_clocks("2026-01-31T9:00:9:30 "));
    assert_false(offset_range_ends_in_two_clocks("today 09:00:45:30"));
    assert_false(offset_range_ends_in_two_clocks("today 09:00:10:300"));
    assert_false(offset_range_ends_in_two_clocks("2026-01-31T09:00+01:00:30"));
    assert_false(offset_range_ends_in_two_clocks(""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(relative_times_count_from_now),
        cmocka_unit_test(dates_agree_with_the_c_library),
        cmocka_unit_test(a_time_without_a_zone_is_local),
        cmocka_unit_test(local_uses_the_offset_of_its_date),
        cmocka_unit_test(days_are_those_of_the_local_calendar),
        cmocka_unit_test(daylight_saving_time_changes_the_length_of_a_day),
        cmocka_unit_test(dates_are_read_as_people_type_them),
        cmocka_unit_test(local_times_need_a_valid_zone),
        cmocka_unit_test(a_target_is_not_counted_into_the_future),
        cmocka_unit_test(a_duration_ends_a_range_of_times),
        cmocka_unit_test(some_ranges_resemble_a_time_of_day),
        cmocka_unit_test(some_ranges_end_in_two_times_of_day),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
