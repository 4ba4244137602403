/* The times that lines of logs state. line_time_model.py compares random lines with another parser. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "service/parse/line_time.h"
#include "service/parse/time_text.h"

/* In 2026, this zone skips from 02:00 to 03:00 on March 29, and goes back from 03:00 to 02:00 on October 25. */
#define BERLIN "CET-1CEST,M3.5.0,M10.5.0/3"

struct file {
    struct line_times times;
    uint64_t written_ns;
};

static struct file file_written_at(const char *when)
{
    struct typed_time time;
    assert_null(time_text_parse(when, &(struct time_context){}, &time));
    return (struct file){.written_ns = time.time_ns};
}

/* Each beginning of the line gets a block of its own size, so that ASan sees a read past the end. */
static void read_each_beginning(const char *line)
{
    for (size_t length = 1; length <= strlen(line); length++) {
        char *copy = malloc(length);
        assert_non_null(copy);
        memcpy(copy, line, length);
        uint64_t time_ns;
        assert_int_equal(line_has_time(copy, length),
                         line_time_read(&(struct line_times){}, copy, length, UINT64_MAX, &time_ns));
        free(copy);
    }
}

/* `utc` is what time_text() writes, without the zeros at its end. */
static void expect(struct file *file, const char *line, const char *utc)
{
    char text[TIME_TEXT_MAX];
    char expected[] = "0000-00-00T00:00:00.000000000Z";
    uint64_t time_ns;
    printf("%s\n", line);
    for (size_t i = 0; utc[i] != '\0'; i++) {
        expected[i] = utc[i];
    }
    assert_true(line_time_read(&file->times, line, strlen(line), file->written_ns, &time_ns));
    assert_string_equal(time_text(time_ns, text), expected);
    read_each_beginning(line);
}

static void each_form_is_read(void **)
{
    static const char *const whole_seconds[] = {
        "2026-01-05T09:00:00Z",
        "2026-01-05t09:00:00z,order-1",
        "2026-01-05T14:30:00+05:30 host a",
        "2026-01-05T04:00:00-0500 a",
        "2026-01-05 11:00:00+02: a",
        "2026-01-05 11:00:00 +0200 a",
        "2026-01-05 09:00:00 UTC [7] LOG: a",
        "2026-01-05 10:00:00 CET [7] LOG: a",
        "2026-01-05 10:00:00 -1234 is the balance",
        "2026-01-05 10:00:00 UTCOFFSET is unset",
        "2026-01-05 10:00:00 AM a",
        "2026-01-05 12:00:00 AM -09:00 a",
        "2026-01-05 12:00:00 PM +03:00 a",
        "2026-01-05 10:00:00 PM: suspend entry",
        "2026-01-05 09:00:00 PM +12:00 a",
        "2026-01-05 10:00:00,0.132",
        "2026-01-05 10:00:00,132\r\n",
        "2026-01-05 10:00:00,132.5",
        "\357\273\2772026-01-05 10:00:00 a",
        "2026/01/05 10:00:00 [error] 7#7: a",
        "INFO 2026-01-05 10:00:00 a",
        " WARN [2026-01-05 10:00:00] a",
        "[info ] 2026-01-05 10:00:00 a",
        "ERROR: 2026/01/05 10:00:00 a",
        "INFO  [main] 2026-01-05 10:00:00 a",
        "\33[2m2026-01-05T09:00:00Z\33[0;39m \33[32m INFO\33[0m a",
        "\33[1;31mERROR\33[0m [\33[m2026-01-05 10:00:00] a",
        "[\33[32minfo\33[0m] 2026-01-05 10:00:00 a",
        "2026-01-05  9:00:00 UTC 0 [Note] a",
        "2026-01-05 9:00:00 AM +00:00 a",
        "Jan  5 10:00:00 host a",
        "Jan 05 10:00:00 host a",
        "<13>Jan 5 10:00:00 host a",
        "<165>1 2026-01-05T09:00:00Z host a",
        "[Mon Jan 05 10:00:00 2026] [notice] a",
        "10.0.0.1 - - [05/Jan/2026:02:00:00 -0700] \"GET /\" 200",
        "example.org:80 ::1 - ann [05/Jan/2026:09:00:00 +0000] \"GET /\" 200",
        "10.0.0.1, 10.0.0.2, 10.0.0.3 - - [05/Jan/2026 10:00:00] \"GET /\" 200",
        "{\"log\":\"\\\"time\\\":1111111111 \\\\\",\"a\":{\"ts\":1111111111},\"time\":\"2026-01-05T09:00:00Z\"}",
        "{ \"time\": 12, \"ts\" : 1767603600 }",
        "{\"time_local\":\"05/Jan/2026:09:00:00 +0000\"}",
        "level=info msg=\"a time=1111111111\" ts=2026-01-05T09:00:00Z",
    };
    static const char *const with_fractions[] = {
        "[2026-01-05 10:00:00,250] INFO a",
        "2026-01-05T09:00:00.2500000001Z stdout F a",
        "I, [2026-01-05T10:00:00.250000 #7]  INFO -- : a",
        "[Mon Jan 05 10:00:00.250000 2026] [core:error] a",
        "E0105 10:00:00.250000       7 main.go:1] a",
        "I20260105 10:00:00.250000 7 main.cc:1] a",
        "1767603600.250000\tCx1\t10.0.0.1",
        "{\"ts\":1767603600.25}",
        "{\"time\":1767603600250,\"a\":1}",
        "{\"__REALTIME_TIMESTAMP\":\"1767603600250000\"}",
        "t=1767603600250000000 a=1",
        "time=\"2026-01-05 10:00:00.25\" a=1",
    };
    struct file file = file_written_at("2026-06-01T00:00Z");
    for (size_t i = 0; i < sizeof whole_seconds / sizeof whole_seconds[0]; i++) {
        expect(&file, whole_seconds[i], "2026-01-05T09:00:00");
    }
    for (size_t i = 0; i < sizeof with_fractions / sizeof with_fractions[0]; i++) {
        expect(&file, with_fractions[i], "2026-01-05T09:00:00.25");
    }
}

static void other_dates_are_not_times(void **)
{
    static const char *const lines[] = {
        "",
        "\tat Job.run(2026-01-05 10:00:00)",
        "  2026-01-05 10:00:00 is indented",
        "\33[31m  2026-01-05 10:00:00 is indented",
        "\33[0m",
        "Error: 2026-01-05T10:00:00Z is in the past",
        "ERROR expired at 2026-01-05 10:00:00",
        "Caused by: bad [05/Jan/2026:09:00:00 +0000]",
        "Caused by: time=2026-01-05T10:00:00Z",
        "id=7 failed at time=2026-01-05T10:00:00Z",
        "  \"time\": \"2026-01-05T10:00:00Z\",",
        "{\"order\":{\"time\":\"2026-01-05T10:00:00Z\"}}",
        "{\"a\":\"time\",\"b\":[\"ts\",1767603600]} \"ts\":1767603600",
        "{\"time\":176760360}",
        "time=1767603600ns",
        "1767603600 a",
        "1767603600.25 a",
        "260105 100000 7 INFO a",
        "05/01/2026 10:00:00 a",
        "2026-01-05 a",
        "2026-01-05 10:00:001",
        "2026-02-29 10:00:00",
        "2026-13-01 10:00:00",
        "2026-01-05 24:00:00",
        "0001-01-01T00:00:00Z",
        "9999-12-31T23:59:59Z",
        "Feb 30 10:00:00 host a",
        "<13>1 - host a",
    };
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        printf("%s\n", lines[i]);
        assert_false(line_has_time(lines[i], strlen(lines[i])));
        read_each_beginning(lines[i]);
    }
}

static void the_last_write_gives_the_year(void **)
{
    struct file file = file_written_at("2027-01-01T00:00:05+01:00");
    expect(&file, "Dec 31 23:59:59 a", "2026-12-31T22:59:59");
    expect(&file, "Jan  1 00:00:05 a", "2026-12-31T23:00:05");
    expect(&file, "Jan  2 00:00:05 a day after the last write", "2027-01-01T23:00:05");
    expect(&file, "Jan  2 00:00:06 a", "2026-01-01T23:00:06");
    expect(&file, "Jan  3 00:00:00 a", "2026-01-02T23:00:00");
    expect(&file, "Feb 29 12:00:00 a", "2024-02-29T11:00:00");
    file.written_ns = file_written_at("2026-12-31T23:59:59+01:00").written_ns;
    expect(&file, "I0101 00:00:00.001000 the writer's clock is ahead", "2026-12-31T23:00:00.001");
    file.written_ns = 0;
    expect(&file, "Feb 29 12:00:00 a", "1970-01-01T00:00:00");
}

static void summer_time_begins_and_ends(void **)
{
    struct file file = file_written_at("2026-12-01T00:00Z");
    expect(&file, "2026-03-29 01:59:59", "2026-03-29T00:59:59");
    expect(&file, "2026-03-29 02:30:00.5", "2026-03-29T01:00:00");
    expect(&file, "2026-03-29 03:00:01", "2026-03-29T01:00:01");
    expect(&file, "2026-10-25 02:10:00", "2026-10-25T00:10:00");
    expect(&file, "2026-10-25 02:09:30 out of order", "2026-10-25T00:09:30");
    expect(&file, "2026-10-25 02:50:00", "2026-10-25T00:50:00");
    expect(&file, "2026-10-25 02:40:00", "2026-10-25T01:40:00");
    expect(&file, "2026-10-25 02:55:00", "2026-10-25T01:55:00");
    expect(&file, "2026-10-25 03:00:00", "2026-10-25T02:00:00");

    file = file_written_at("2026-10-25T00:51Z");
    expect(&file, "2026-10-25 02:50:00", "2026-10-25T00:50:00");
    expect(&file, "2026-10-25 02:10:00 the second is yet to come", "2026-10-25T00:10:00");
    file = file_written_at("2026-10-25T01:30Z");
    expect(&file, "2026-10-25 02:30:00 just written", "2026-10-25T01:30:00");
}

int main()
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_form_is_read),
        cmocka_unit_test(other_dates_are_not_times),
        cmocka_unit_test(the_last_write_gives_the_year),
        cmocka_unit_test(summer_time_begins_and_ends),
    };
    if (setenv("TZ", BERLIN, 1) != 0) {
        return 1;
    }
    tzset();
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
