/* The encoding of mutations: its exact bytes, which are stored and sent between versions, and what it refuses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "service/core/mutation_codec.h"

static struct service_topic first_topic = {.id = 7, .name = "t"};
static struct service_topic second_topic = {.id = 300, .name = "u"};

/* From memory of exactly that size, so that a sanitizer sees a step too far. */
static enum walrus_code try_decode(const void *bytes, size_t length)
{
    struct decoded_mutation decoded;
    void *exact = malloc(length > 0 ? length : 1);
    assert_non_null(exact);
    enum walrus_code code = mutation_decode(memcpy(exact, bytes, length), length, &decoded, NULL);
    if (code == WALRUS_OK)
        decoded_mutation_free(&decoded);
    free(exact);
    return code;
}

static void expect_bytes(const struct mutation *mutation, const char *wanted, size_t length)
{
    struct decoded_mutation decoded;
    uint8_t bytes[200] = {0};
    assert_int_equal(mutation_encoded_size(mutation), length);
    assert_int_equal(mutation_encode(mutation, bytes), length);
    assert_memory_equal(bytes, wanted, length);
    assert_int_equal(try_decode(bytes, length + 1), WALRUS_E_INVALID);
    for (size_t cut = 0; cut < length; cut++)
        assert_int_equal(try_decode(bytes, cut), WALRUS_E_INVALID);
    assert_int_equal(mutation_decode(wanted, length, &decoded, NULL), WALRUS_OK);
    assert_int_equal(mutation_encode(&decoded.mutation, bytes), length);
    assert_memory_equal(bytes, wanted, length);
    decoded_mutation_free(&decoded);
}

#define EXPECT_BYTES(mutation, literal) expect_bytes(mutation, literal, sizeof(literal) - 1)
#define TRY_DECODE(literal) try_decode(literal, sizeof(literal) - 1)

static void test_appends(void **state)
{
    const struct walrus_slice slices[] = {{"xy", 2}, {NULL, 0}};
    const struct service_batch_entry batch[] = {{&first_topic, "x", 1}, {&first_topic, "y", 1}, {&second_topic, "", 0}};
    const struct mutation append = {.kind = MUTATION_APPEND,
                                    .topic = &first_topic,
                                    .slices = slices,
                                    .count = 2,
                                    .flags = WALRUS_DURABLE | WALRUS_NONBLOCK};
    const struct mutation spread = {.kind = MUTATION_APPEND_TOPICS, .batch = batch, .count = 3};
    (void)state;
    EXPECT_BYTES(&append, "\1\1\xc1\1\7t\0\2\1\2xy\0");
    EXPECT_BYTES(&spread, "\1\2\x40\3\1\7t\0\1x\0\1y\1\xac\2u\0\0");
}

/* Each number is its position in the encoding, except for the booleans. */
static void test_order_of_fields(void **state)
{
    const struct mutation all = {.kind = MUTATION_REJECT,
                                 .topic = &first_topic,
                                 .name = "n",
                                 .other_name = "o",
                                 .session = 1,
                                 .serial = 2,
                                 .stamp = {3, 26, 27, 28},
                                 .count = 4,
                                 .flags = 5,
                                 .holder = {6, 7},
                                 .sequence = 8,
                                 .lease_ms = 9,
                                 .limits = {10, 11, true},
                                 .has_consistency = true,
                                 .consistency = {14, 15},
                                 .has_settings = true,
                                 .settings = {{17, 18, 19}, {20, 21}, 22, {23, 24}},
                                 .id = 25,
                                 .undo = {29, 30},
                                 .has_queue = true,
                                 .max_deliveries = 32};
    (void)state;
    EXPECT_BYTES(&all, "\1\x22\xff\xff\xff\xff\x7f\7t\0n\0o\0"
                       "\1\2\3\4\5\6\7\10\11\12\13\1\1\16\17\1\21\22\23\24\25\26\27\30\31\32\33\34\35\36\1\40");
}

static void test_refusals(void **state)
{
    (void)state;
    assert_int_equal(TRY_DECODE("\1\3\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\1"), WALRUS_OK);
    assert_int_equal(TRY_DECODE("\1\3\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\2"), WALRUS_E_INVALID); /* 65 bits */
    assert_int_equal(TRY_DECODE("\1\3\x80\1\xff\xff\xff\xff\x1f"), WALRUS_E_INVALID); /* flags of 33 bits */
    assert_int_equal(TRY_DECODE("\2\3\0"), WALRUS_E_VERSION);
    assert_int_equal(TRY_DECODE("\1\x3f\0"), WALRUS_E_VERSION);                                   /* an unknown kind */
    assert_int_equal(TRY_DECODE("\1\3\x80\x80\x80\x80\x80\x80\x80\x80\x40\1"), WALRUS_E_VERSION); /* an unknown field */
    assert_int_equal(TRY_DECODE("\1\0\0"), WALRUS_E_INVALID);
    assert_int_equal(TRY_DECODE("\1\1\0"), WALRUS_E_INVALID);            /* an append without a topic */
    assert_int_equal(TRY_DECODE("\1\2\x40\1\0\1x"), WALRUS_E_INVALID);   /* a batch entry without one */
    assert_int_equal(TRY_DECODE("\1\1\x81\1\7t\0\2"), WALRUS_E_INVALID); /* WALRUS_NONBLOCK */
    assert_int_equal(TRY_DECODE("\1\1\x41\7t\0\xff\xff\xff\xff\xff\1\0"), WALRUS_E_INVALID); /* a huge count */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_appends),
        cmocka_unit_test(test_order_of_fields),
        cmocka_unit_test(test_refusals),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
