/* The words for a place in a topic. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "service/text/offset_text.h"

#define NOON 1769860800u /* 2026-01-31T12:00:00Z */
#define NS_PER_SECOND UINT64_C(1000000000)

static void expect(const char *text, enum offset_kind kind, uint64_t value, const char *rest)
{
    struct offset offset;
    const char *end = offset_text_parse(text, &offset);
    printf("%s\n", text);
    assert_non_null(end);
    assert_string_equal(end, rest);
    assert_int_equal(offset.kind, kind);
    assert_int_equal(offset.value, value);
}

static void expect_time(const char *text, uint64_t seconds, uint64_t fraction_ns)
{
    expect(text, OFFSET_TIME, seconds * NS_PER_SECOND + fraction_ns, "");
}

static void test_counts(void **state)
{
    (void)state;
    expect("17", OFFSET_SEQUENCE, 17, "");
    expect("+5", OFFSET_PLUS, 5, "");
    expect("-10", OFFSET_MINUS, 10, "");
    expect("-90s", OFFSET_AGO, 90 * NS_PER_SECOND, "");
    expect("5:7", OFFSET_SEQUENCE, 5, ":7");
}

static void test_times(void **state)
{
    (void)state;
    expect_time("@1769860800.5", NOON, 500000000);
    expect_time("2026-01-31", NOON - 12 * 3600, 0);
    expect_time("2026-01-31T12:00", NOON, 0);
    expect_time("2024-02-29", 1709164800u, 0);
    expect_time("2026-01-31T23:59:60", NOON + 12 * 3600, 0);
    expect_time("2026-01-31 12:00:07Z", NOON + 7, 0);
    expect_time("2026-01-31T12:00:00.000000042Z", NOON, 42);
    expect("2026-01-31:2026-02-01", OFFSET_TIME, (NOON - 12 * 3600) * NS_PER_SECOND, ":2026-02-01");
    expect("2026-01-31T12:00:00Z:end", OFFSET_TIME, NOON * NS_PER_SECOND, ":end");
    /* Later than a number of ns can say is late, too. */
    expect_time("2600-01-01", INT64_MAX / NS_PER_SECOND, 0);
}

/* As `date -Is`, `date -Ins`, `date +%FT%T%z` and `date --rfc-3339=seconds` write it. */
static void test_zones(void **state)
{
    (void)state;
    expect_time("2026-01-31T12:00:00+00:00", NOON, 0);
    expect_time("2026-01-31T12:00:00,000000042+00:00", NOON, 42);
    expect_time("2026-01-31T14:00:00+0200", NOON, 0);
    expect_time("2026-01-31 06:30:00-05:30", NOON, 0);
    expect_time("2026-02-01T01:45+13:45", NOON, 0);
    expect("2026-01-31T14:00+02:00:end", OFFSET_TIME, NOON * NS_PER_SECOND, ":end");
}

/* NULL, or something is left over, which every caller refuses. */
static void test_nonsense(void **state)
{
    (void)state;
    static const char *const words[] = {"",
                                        "x",
                                        "+",
                                        "@",
                                        "2026-13-01",
                                        "2024-02-30",
                                        "2026-02-29T12:00",
                                        "2026-04-31",
                                        "2026-01-31T",
                                        "2026-01-31Tx",
                                        "2026-01-31T12",
                                        "2026-01-31T12:00+",
                                        "2026-01-31T12:00+2",
                                        "2026-01-31T12:00+02:",
                                        "2026-01-31T12:00+02:0",
                                        "2026-01-31T12:00+24:00",
                                        "2026-01-31T12:00+0260",
                                        "2026-01-31T12:00+02:00Z",
                                        "1969-12-31T23:59",
                                        "1970-01-01T00:00+00:01"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        struct offset offset;
        const char *end = offset_text_parse(words[i], &offset);
        printf("%s\n", words[i]);
        assert_true(end == NULL || *end != '\0');
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_counts),
        cmocka_unit_test(test_times),
        cmocka_unit_test(test_zones),
        cmocka_unit_test(test_nonsense),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
