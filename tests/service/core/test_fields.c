/* What follows from the table of fields: the name of a missing field, the limits of a request, and the cluster level.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include <walrus/walrus_metadata.h>

#include "service/core/request.h"

static void every_field_of_an_operation_has_a_row(void **state)
{
    (void)state;
    for (unsigned number = 1; number < OPERATIONS_END; number++) {
        const struct operation_type *operation = operation_of(number);
        for (unsigned left = operation->fields; left != 0; left &= left - 1) {
            const struct field_type *field = field_of(left);
            if (field->parts[0].form == PART_NONE && field->presence.test == PRESENT_ALWAYS)
                fail_msg("the field %#x of '%s' has no row", left & -left, operation->name);
        }
        assert_true(operation->level <= LEVEL_NEWEST);
    }
}

/* The check of the level looks at every field of every mutation, so a field that is always present would refuse all. */
static void a_field_with_a_level_can_be_absent(void **state)
{
    (void)state;
    for (unsigned bit = 0; bit < FIELD_BITS; bit++) {
        const struct level_need *need = &field_types[bit].need;
        if (need->level == 0)
            continue;
        assert_in_range(need->level, LEVEL_2, LEVEL_NEWEST);
        assert_non_null(need->action);
        assert_int_equal(operation_absent_fields(&(struct mutation){0}, 1U << bit), 1U << bit);
    }
}

static void expect_missing(enum mutation_kind kind, unsigned absent, const char *message)
{
    struct walrus_error error;
    assert_int_equal(operation_check(operation_of(kind), absent, &error), WALRUS_E_INVALID);
    assert_string_equal(error.message, message);
}

static void a_missing_field_is_named(void **state)
{
    (void)state;
    expect_missing(MUTATION_CURSOR_DELETE, FIELD_TOPIC | FIELD_NAME, "cannot delete a cursor: no topic given");
    expect_missing(MUTATION_CURSOR_DELETE, FIELD_NAME, "cannot delete a cursor: no name given");
    expect_missing(MUTATION_CURSOR_SET, FIELD_CURSOR | FIELD_START, "cannot move a cursor: no cursor given");
    expect_missing(MUTATION_CURSOR_SET, FIELD_START, "cannot move a cursor: no value given");
    expect_missing(MUTATION_SET_ATTRIBUTES, FIELD_ID | FIELD_SETTINGS, "cannot set attributes: no settings given");
    expect_missing(MUTATION_GROUP_SET_QUEUE, FIELD_QUEUE, "cannot configure a work queue: no settings given");
    assert_int_equal(operation_check(operation_of(MUTATION_GROUP_DELETE), FIELD_TICKET, NULL), WALRUS_OK);
}

/* Decodes a request to create a topic. */
static enum walrus_code decode_creation(uint64_t flags, int annotation_bytes)
{
    char annotation[WALRUS_ANNOTATION_MAX + 2];
    struct operation_request request = {0};
    struct buffer wire = {0};
    (void)snprintf(annotation, sizeof annotation, "%*s", annotation_bytes, "");
    wire_put_number(&wire, MUTATION_TOPIC_CREATE);
    wire_put_number(&wire, FIELD_NAME | FIELD_FLAGS | FIELD_EXTRAS);
    row_put_text(&wire, "topic");
    wire_put_number(&wire, flags);
    wire_put_number(&wire, 0);
    wire_put_number(&wire, 0);
    row_put_text(&wire, annotation);
    enum walrus_code code = request_decode(&(struct operation_source){{wire.bytes, wire.length}}, &request, NULL);
    buffer_free(&wire);
    return code;
}

static void a_value_must_fit_its_member(void **state)
{
    (void)state;
    assert_int_equal(decode_creation(UINT32_MAX, WALRUS_ANNOTATION_MAX), WALRUS_OK);
    assert_int_equal(decode_creation(UINT32_MAX + UINT64_C(1), 0), WALRUS_E_INVALID);
    assert_int_equal(decode_creation(0, WALRUS_ANNOTATION_MAX + 1), WALRUS_E_INVALID);
}

static void expect_need(struct mutation mutation, unsigned needed, const char *action)
{
    struct walrus_error error;
    char message[sizeof error.message];
    (void)snprintf(message, sizeof message, "cannot %s before cluster level %u; run 'walrus cluster upgrade'", action,
                   needed);
    for (unsigned level = LEVEL_1; level < needed; level++) {
        assert_int_equal(mutation_check_level(&mutation, level, &error), WALRUS_E_VERSION);
        assert_string_equal(error.message, message);
    }
    for (unsigned level = needed; level <= LEVEL_NEWEST; level++)
        assert_int_equal(mutation_check_level(&mutation, level, &error), WALRUS_OK);
}

static void an_append_needs_the_level_of_its_newest_field(void **state)
{
    const struct walrus_field due = {
        .kind = WALRUS_FIELD_HEADER, .name = {WALRUS_NOT_BEFORE, sizeof WALRUS_NOT_BEFORE - 1}, .value = {"@1000", 5}};
    uint8_t bytes[64];
    struct walrus_slice metadata = {bytes, 0};
    struct mutation append = {.kind = MUTATION_APPEND, .count = 1, .metadata = &metadata};
    (void)state;
    expect_need(append, LEVEL_1, "append");
    append.has_producer = true;
    expect_need(append, LEVEL_2, "append as an idempotent producer");
    append.has_metadata = true;
    expect_need(append, LEVEL_2, "store keys and headers");
    assert_int_equal(walrus_metadata_add(bytes, sizeof bytes, &metadata.length, &due, NULL), WALRUS_OK);
    expect_need(append, LEVEL_3, "deliver an entry later");
}

static void an_operation_is_named_only_if_it_is_newer_than_its_fields(void **state)
{
    (void)state;
    expect_need((struct mutation){.kind = MUTATION_EXTEND}, LEVEL_2, "extend a job timeout");
    expect_need((struct mutation){.kind = MUTATION_NAMESPACE_CREATE, .partitions = 2}, LEVEL_2, "make partitions");
    expect_need((struct mutation){.kind = MUTATION_PARTITIONS_GROW, .partitions = 2}, LEVEL_2, "make partitions");
    expect_need((struct mutation){.kind = MUTATION_TOPIC_SPLIT, .partitions = 2}, LEVEL_3,
                "add partitions to a plain topic");
    expect_need((struct mutation){.kind = MUTATION_TOPIC_RENAME}, LEVEL_5, "rename a topic");
    expect_need((struct mutation){.kind = MUTATION_TOPIC_REPLACE}, LEVEL_6, "replace a topic");
    expect_need((struct mutation){.kind = MUTATION_TOPIC_UNLINK, .namespace_ns = 1}, LEVEL_5,
                "record which partitions belong together");
}

/* The nodes of a cluster at the newest level may be of a release that lacks the operation. */
static void a_tagged_setting_needs_level_4(void **state)
{
    (void)state;
    expect_need((struct mutation){.kind = MUTATION_TOPIC_SET_RULE, .id = TOPIC_RULE_UNIQUE}, LEVEL_5, "set 'unique'");
    expect_need((struct mutation){.kind = MUTATION_FINISH}, LEVEL_5, "store results");
    expect_need((struct mutation){.kind = MUTATION_GROUP_SET_RULE, .id = GROUP_BACKOFF}, LEVEL_4,
                "change this setting of a group");
}

static void a_field_counts_even_if_the_operation_does_not_use_it(void **state)
{
    (void)state;
    expect_need((struct mutation){.kind = MUTATION_TOPIC_DELETE, .partitions = 2}, LEVEL_2, "make partitions");
}

static void topic_settings_have_their_own_levels(void **state)
{
    struct mutation configure = {.kind = MUTATION_TOPIC_CONFIGURE, .flags = WALRUS_SET_SYNC};
    (void)state;
    expect_need(configure, LEVEL_1, "configure a topic");
    configure.flags = WALRUS_SET_UNFINISHED_DROP;
    expect_need(configure, LEVEL_2, "set 'unfinished'");
    configure.has_extras = true;
    expect_need(configure, LEVEL_3, "store Kafka's topic configs, or both an age limit and a size limit,");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_field_of_an_operation_has_a_row),
        cmocka_unit_test(a_field_with_a_level_can_be_absent),
        cmocka_unit_test(a_missing_field_is_named),
        cmocka_unit_test(a_value_must_fit_its_member),
        cmocka_unit_test(an_append_needs_the_level_of_its_newest_field),
        cmocka_unit_test(an_operation_is_named_only_if_it_is_newer_than_its_fields),
        cmocka_unit_test(a_tagged_setting_needs_level_4),
        cmocka_unit_test(a_field_counts_even_if_the_operation_does_not_use_it),
        cmocka_unit_test(topic_settings_have_their_own_levels),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
