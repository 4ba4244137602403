/*
 * test_cursor_slot.c - what a power cut leaves of the first write to a slot of the cursor file is no damage, and damage
 * is never taken for that; on bytes alone.
 */
#include "temp_log.h"

#include "base/bytes.h"
#include "format/cursor_slot.h"

#define LOG_ID UINT64_C(0x1122334455667788)
#define SLOT 17u

static const struct cursor_record some = {
    .topic_id = 5, .group_id = 7, .generation = 2, .sequence = 12345, .time_ns = UINT64_C(0x18d0c0b0a0908070)};

static struct cursor_slot decode(const uint8_t bytes[CURSOR_SLOT_BYTES])
{
    struct cursor_slot content;
    cursor_slot_decode(bytes, LOG_ID, SLOT, &content);
    return content;
}

static void both_copies_say_the_same(void **state)
{
    (void)state;
    uint8_t bytes[CURSOR_SLOT_BYTES];
    cursor_slot_encode(&some, LOG_ID, SLOT, bytes);
    for (size_t copy = 0; copy < 2; copy++) {
        struct cursor_record record;
        assert_true(cursor_copy_decode(bytes + copy * CURSOR_COPY_BYTES, LOG_ID, SLOT, &record));
        assert_int_equal(record.generation, some.generation - copy);
        assert_int_equal(record.sequence, some.sequence);
    }
    assert_int_equal(decode(bytes).record.generation, some.generation);
}

/* It has what lies before some word, or from it on. The last word of a copy is zero. */
static void a_first_write_is_there_or_not(void **state)
{
    (void)state;
    uint8_t whole[CURSOR_SLOT_BYTES];
    cursor_slot_encode(&some, LOG_ID, SLOT, whole);
    for (size_t at = 0; at <= CURSOR_SLOT_BYTES; at += 8) {
        for (unsigned end_came = 0; end_came < 2; end_came++) {
            uint8_t cut[CURSOR_SLOT_BYTES];
            bool is_there = end_came ? at <= CURSOR_COPY_BYTES : at >= CURSOR_COPY_BYTES - 8;
            memcpy(cut, whole, sizeof(cut));
            memset(cut + (end_came ? 0 : at), 0, end_came ? at : sizeof(cut) - at);
            struct cursor_slot content = decode(cut);
            assert_int_equal(content.state, is_there ? CURSOR_SLOT_VALID : CURSOR_SLOT_BLANK);
            assert_int_equal(content.record.sequence, is_there ? some.sequence : 0);
        }
    }
}

/* A byte of each copy is wrong, or of one, and the other is blank, as earlier engines left it. */
static void a_damaged_slot_is_damaged(void **state)
{
    (void)state;
    uint8_t whole[CURSOR_SLOT_BYTES];
    cursor_slot_encode(&some, LOG_ID, SLOT, whole);
    for (size_t i = 0; i < CURSOR_COPY_BYTES; i++) {
        for (size_t j = 0; j <= CURSOR_COPY_BYTES; j++) {
            uint8_t bytes[CURSOR_SLOT_BYTES];
            size_t first = (i + j) % 2 * CURSOR_COPY_BYTES, second = CURSOR_COPY_BYTES - first;
            memcpy(bytes, whole, sizeof(bytes));
            bytes[first + i] ^= 0xff;
            if (j < CURSOR_COPY_BYTES)
                bytes[second + j] ^= 0xff;
            else
                memset(bytes + second, 0, CURSOR_COPY_BYTES);
            assert_int_equal(decode(bytes).state, CURSOR_SLOT_DAMAGED);
        }
    }
}

/* The end of something else, as of a record of the catalogue, with a time where a generation would be. */
static void what_was_never_a_cursor_is_no_first_write(void **state)
{
    (void)state;
    uint8_t bytes[CURSOR_SLOT_BYTES] = {[0] = 13, [8] = 13};
    store_le64(bytes + 24, UINT64_C(1798000000) * 1000000000);
    assert_int_equal(decode(bytes).state, CURSOR_SLOT_DAMAGED);
    /* Nor with a small number there, where its checksum and type stand in the place of an id; or with a larger one. */
    store_le64(bytes + 24, 3);
    store_le64(bytes + 8, UINT64_C(0x10b9cf58c8));
    assert_int_equal(decode(bytes).state, CURSOR_SLOT_DAMAGED);
    store_le64(bytes + 24, 10);
    store_le64(bytes + 8, 20);
    assert_int_equal(decode(bytes).state, CURSOR_SLOT_DAMAGED);
}

/* Torn, what notes that cursors were lost is still damage. */
static void a_noted_loss_stays_noted(void **state)
{
    (void)state;
    for (size_t at = 8; at <= CURSOR_SLOT_BYTES; at += 8) {
        for (unsigned end_came = 0; end_came < 2; end_came++) {
            uint8_t bytes[CURSOR_SLOT_BYTES] = {0};
            memset(bytes + (end_came ? sizeof(bytes) - at : 0), 0xff, at);
            assert_int_equal(decode(bytes).state, CURSOR_SLOT_DAMAGED);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_copies_say_the_same),  cmocka_unit_test(a_first_write_is_there_or_not),
        cmocka_unit_test(a_damaged_slot_is_damaged), cmocka_unit_test(what_was_never_a_cursor_is_no_first_write),
        cmocka_unit_test(a_noted_loss_stays_noted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
