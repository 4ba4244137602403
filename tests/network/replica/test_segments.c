/* Topic segments: when they are sealed, and what STATE says about them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "network/cluster/machine/segments.h"

static void expect_state(const struct segments *segments, uint64_t topic_id, uint64_t next_sequence, const char *wanted)
{
    struct buffer json = {0};
    segments_describe(segments, topic_id, next_sequence, 2, &json);
    buffer_append(&json, "", 1);
    assert_string_equal((const char *)json.bytes, wanted);
    buffer_free(&json);
}

static const char *const two_sealed =
    "{\"current_segment\":3,\"leader_node\":2,\"last_sealed_entry_offset\":20,"
    "\"sealed_segments\":{\"1\":10,\"2\":10},\"segment_leaders\":{\"1\":1,\"2\":3,\"3\":2}}";

static void test_sealed_at_exactly_the_size(void **state)
{
    struct segments segments = {.size = 10, .founder = 9};
    (void)state;
    assert_int_equal(segments_note(&segments, 5, 0, 9, 3), 0);
    expect_state(&segments, 5, 9,
                 "{\"current_segment\":1,\"leader_node\":2,\"last_sealed_entry_offset\":0,"
                 "\"sealed_segments\":{},\"segment_leaders\":{\"1\":2}}");
    assert_int_equal(segments_note(&segments, 5, 9, 10, 1), 1);
    assert_int_equal(segments_note(&segments, 5, 10, 10, 2), 0);
    assert_int_equal(segments_note(&segments, 5, 10, 25, 3), 1);
    expect_state(&segments, 5, 25, two_sealed);
    segments_clear(&segments);
}

static void test_old_entries_and_a_batch_over_several_segments(void **state)
{
    struct segments segments = {.size = 2, .founder = 9};
    (void)state;
    assert_int_equal(segments_note(&segments, 5, 3, 6, 1), 1);
    expect_state(
        &segments, 5, 6,
        "{\"current_segment\":4,\"leader_node\":2,\"last_sealed_entry_offset\":6,"
        "\"sealed_segments\":{\"1\":2,\"2\":2,\"3\":2},\"segment_leaders\":{\"1\":9,\"2\":1,\"3\":1,\"4\":2}}");
    segments_forget(&segments, 5);
    assert_null(segments.topics);
}

static void test_saved_and_loaded(void **state)
{
    struct segments segments = {.size = 10, .founder = 9};
    struct buffer saved = {0};
    (void)state;
    assert_int_equal(segments_note(&segments, 5, 0, 10, 1), 1);
    assert_int_equal(segments_note(&segments, 6, 0, 10, 7), 1);
    assert_int_equal(segments_note(&segments, 5, 10, 20, 3), 1);
    segments_save(&segments, &saved);
    segments_clear(&segments);
    for (size_t length = 0; length <= saved.length; length++) {
        struct segments loaded = {0};
        assert_int_equal(segments_load(&loaded, &(struct wire_reader){.at = saved.bytes, .left = length}),
                         length == saved.length);
        if (length == saved.length)
            expect_state(&loaded, 5, 20, two_sealed);
        segments_clear(&loaded);
    }
    buffer_free(&saved);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sealed_at_exactly_the_size),
        cmocka_unit_test(test_old_entries_and_a_batch_over_several_segments),
        cmocka_unit_test(test_saved_and_loaded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
