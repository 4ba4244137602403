/* test_siphash.c - stored ids depend on these bytes, so they must never change. */
#include "temp_log.h"

#include <walrus/walrus_metadata.h>
#include <walrus/walrus_once.h>

#include "base/bytes.h"
#include "format/entry_id.h"

/* The hashes are those of `openssl mac -macopt size:16 -macopt c-rounds:1 -macopt d-rounds:3 SIPHASH`. */
static void the_hash_is_siphash_1_3(void **state)
{
    static const struct {
        size_t length;
        struct bits128 hash;
    } cases[] = {
        {0, {0xbea58827b2bc7ee7, 0x013030dd6adb62fd}},  {7, {0xc3e0aaf223b98410, 0x77ab4808c82e2fa6}},
        {8, {0xb4dae3d5e1fe12aa, 0x99c7f935ab164f72}},  {15, {0x6c52bdb205557ec1, 0x09017e1eeccd2129}},
        {63, {0x6f42fe4ee300584c, 0xad6052a70a6b9f07}},
    };
    uint8_t bytes[64];
    (void)state;
    for (size_t i = 0; i < sizeof(bytes); i++)
        bytes[i] = (uint8_t)i;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        const struct bits128 hash =
            siphash((struct bits128){load_le64(bytes), load_le64(bytes + 8)}, bytes, cases[i].length);
        assert_memory_equal(&hash, &cases[i].hash, sizeof(hash));
    }
}

static void many_hashes_equal_single_ones(void **state)
{
    enum { COUNT = 11, LENGTHS = 70 };
    uint8_t bytes[COUNT + LENGTHS];
    struct siphash_input inputs[COUNT];
    struct bits128 hashes[COUNT];
    (void)state;
    for (size_t i = 0; i < sizeof(bytes); i++)
        bytes[i] = (uint8_t)(i * 37 + 1);
    for (size_t round = 0; round < (size_t)LENGTHS * LENGTHS; round++) {
        for (size_t i = 0; i < COUNT; i++)
            inputs[i] = (struct siphash_input){{round, i}, bytes + i, (round + i * (round / LENGTHS)) % LENGTHS};
        siphash_many(inputs, COUNT, hashes);
        for (size_t i = 0; i < COUNT; i++) {
            const struct bits128 single = siphash(inputs[i].key, inputs[i].bytes, inputs[i].length);
            assert_memory_equal(&hashes[i], &single, sizeof(single));
        }
    }
}

static void assert_id(const struct walrus_field *field, const char *payload, struct bits128 key, const char *hashed)
{
    uint8_t bytes[64];
    struct walrus_slice metadata = {bytes, 0};
    if (field)
        OK(walrus_metadata_add(bytes, sizeof(bytes), &metadata.length, field, &failure));
    const struct bits128 id = entry_id(9, (struct walrus_slice){payload, strlen(payload)}, metadata);
    const struct bits128 wanted = siphash(key, hashed, strlen(hashed));
    assert_memory_equal(&id, &wanted, sizeof(id));
}

static void ids_follow_the_format(void **state)
{
    const struct walrus_slice name = {WALRUS_ID, strlen(WALRUS_ID)};
    (void)state;
    assert_id(NULL, "p", (struct bits128){9, 0}, "p");
    assert_id(&(struct walrus_field){WALRUS_FIELD_NULL}, "", (struct bits128){9, 1}, "");
    assert_id(&(struct walrus_field){WALRUS_FIELD_KEY, .value = {"k", 1}}, "p", siphash((struct bits128){9, 2}, "k", 1),
              "p");
    assert_id(&(struct walrus_field){WALRUS_FIELD_KEY, .value = {"", 0}}, "p", siphash((struct bits128){9, 2}, "", 0),
              "p");
    assert_id(&(struct walrus_field){WALRUS_FIELD_HEADER, name, {"i", 1}}, "p", (struct bits128){9, 3}, "i");
    assert_id(&(struct walrus_field){WALRUS_FIELD_HEADER, name, {"", 0}}, "p", (struct bits128){9, 3}, "");
    assert_id(&(struct walrus_field){WALRUS_FIELD_HEADER, name}, "p", (struct bits128){9, 0}, "p");
    assert_id(&(struct walrus_field){WALRUS_FIELD_HEADER, {"other", 5}, {"i", 1}}, "p", (struct bits128){9, 0}, "p");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_hash_is_siphash_1_3),
                                       cmocka_unit_test(many_hashes_equal_single_ones),
                                       cmocka_unit_test(ids_follow_the_format)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
