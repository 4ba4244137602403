/* test_values.c - sizes, durations, booleans and policies, as people type them. */
#include "temp_log.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define SECOND UINT64_C(1000000000)
#define GIB (UINT64_C(1) << 30)

struct row {
    const char *text;
    uint64_t value;
};

static void sizes(void **state)
{
    (void)state;
    static const struct row good[] = {{"0", 0},
                                      {"+17", 17},
                                      {"010", 10},
                                      {"512 bytes", 512},
                                      {"1g", GIB},
                                      {"1 GB", GIB},
                                      {"1GiB", GIB},
                                      {"1.5k", 1536},
                                      {"\xef\xbb\xbf \"1G\" \r\n", GIB},
                                      {"18446744073709551615", UINT64_MAX}};
    static const char *const bad[] = {
        NULL, "", "-1", "G", "1.000", "1,5G", "1GG", "inf", "nan", "1G x", "18446744073709551616", "16384P", "1e9999"};
    uint64_t value = 0;
    for (size_t i = 0; i < COUNT(good); i++) {
        OK(walrus_size_parse(good[i].text, &value, &failure));
        assert_int_equal(value, good[i].value);
    }
    for (size_t i = 0; i < COUNT(bad); i++) {
        FAILS(WALRUS_E_INVALID, walrus_size_parse(bad[i], &value, &failure));
        assert_int_equal(value, UINT64_MAX);
    }
    OK(walrus_count_parse(" 12\r", &value, &failure));
    assert_int_equal(value, 12);
    FAILS(WALRUS_E_INVALID, walrus_count_parse("12k", &value, &failure));
    FAILS(WALRUS_E_INVALID, walrus_count_parse("15e-1", &value, &failure));
}

static void durations(void **state)
{
    (void)state;
    static const struct row good[] = {
        {"0", 0},           {"0.1", SECOND / 10},    {"1e3ms", SECOND},         {"7days", SECOND * 604800},
        {"0.1ns", 1},       {"1.5H", SECOND * 5400}, {"1h 30m", SECOND * 5400}, {"'2 Minutes' ", SECOND * 120},
        {"2.", SECOND * 2}, {"1w", SECOND * 604800}, {"1m1s", SECOND * 61}};
    static const char *const bad[] = {"", "h", "-1s", "1h30", "1 2", "1month", "1M", "1,5h", "40000w"};
    uint64_t value = 0;
    for (size_t i = 0; i < COUNT(good); i++) {
        OK(walrus_duration_parse(good[i].text, SECOND, &value, &failure));
        assert_int_equal(value, good[i].value);
    }
    for (size_t i = 0; i < COUNT(bad); i++)
        FAILS(WALRUS_E_INVALID, walrus_duration_parse(bad[i], SECOND, &value, &failure));
    OK(walrus_duration_parse("0", 0, &value, &failure));
    FAILS(WALRUS_E_INVALID, walrus_duration_parse("5", 0, &value, &failure));
    assert_non_null(strstr(failure.message, "add a unit"));
}

static void policies(void **state)
{
    (void)state;
    static const char *const retentions[][2] = {{"Age: 7 days", "age:7d"},
                                                {"age:1.5h", "age:90min"},
                                                {"bytes:1k", "bytes:1024"},
                                                {"7days", "age:7d"},
                                                {"24h", "age:1d"},
                                                {"1d30m", "age:1470min"},
                                                {"1 MB", "bytes:1048576"},
                                                {"ALL\r\n", "all"},
                                                {"age:18446744073709551615ms", "age:18446744073709551615ms"}};
    static const char *const syncs[][2] = {
        {"500", "every:500ms"}, {"Every 1.5s", "every:1500ms"}, {"NO_FSYNC", "none"}};
    char text[WALRUS_POLICY_TEXT_MAX];
    struct walrus_retention retention;
    struct walrus_sync_policy sync;
    struct walrus_consistency consistency;
    for (size_t i = 0; i < COUNT(retentions); i++) {
        OK(walrus_retention_parse(retentions[i][0], &retention, &failure));
        assert_string_equal(walrus_retention_text(&retention, text), retentions[i][1]);
    }
    for (size_t i = 0; i < COUNT(syncs); i++) {
        OK(walrus_sync_policy_parse(syncs[i][0], &sync, &failure));
        assert_string_equal(walrus_sync_policy_text(&sync, text), syncs[i][1]);
    }
    FAILS(WALRUS_E_INVALID, walrus_sync_policy_parse("0", &sync, &failure));
    FAILS(WALRUS_E_INVALID, walrus_sync_policy_parse("61m", &sync, &failure));
    OK(walrus_consistency_parse("At-Least-Once: 5 ", &consistency, &failure));
    assert_int_equal(consistency.interval_entries, 5);
}

static void booleans_and_environment(void **state)
{
    (void)state;
    struct walrus_options options;
    bool value = false;
    OK(walrus_boolean_parse(" True", &value, &failure));
    assert_true(value);
    FAILS(WALRUS_E_INVALID, walrus_boolean_parse("maybe", &value, &failure));
    setenv("WALRUS_QUIET", "False", 1);
    setenv("WALRUS_DISABLE_IO_URING", "please", 1);
    setenv("WALRUS_BACKEND", "MMAP\r", 1);
    setenv("WALRUS_FSYNC", "500", 1);
    OK(walrus_options_init(&options, &failure));
    assert_false(options.quiet);
    assert_true(options.io_uring_disabled);
    assert_int_equal(options.backend, WALRUS_BACKEND_MMAP);
    assert_int_equal(options.sync.interval_ms, 500);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(sizes), cmocka_unit_test(durations), cmocka_unit_test(policies),
                                       cmocka_unit_test(booleans_and_environment)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
