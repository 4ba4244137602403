/*
 * test_catalog_gap.c - which gaps between the records of a catalogue a power cut may have left, and which are damage,
 * on bytes alone.
 */
#include "temp_log.h"

#include "base/bytes.h"
#include "format/catalog_record.h"
#include "store/files/catalog.h"

#define LOG_ID UINT64_C(0x1122334455667788)
#define SECTOR_BYTES 512u
#define FILE_BYTES (8 * SECTOR_BYTES)

/* Three records, one behind the other. */
struct three {
    uint8_t bytes[FILE_BYTES];
    uint64_t begin; /* of the one in the middle */
    uint64_t end;
};

static struct catalog_record records[] = {
    {.type = CATALOG_TOPIC_CREATED, .node_id = 5, .mode = 0644, .name = "a/topic"},
    {.type = CATALOG_TOPIC_CREATED, .node_id = 6, .mode = 0644}, /* gets a long name */
    {.type = CATALOG_CHANGED, .node_id = 5, .retention_mode = 2},
    {.type = CATALOG_LOG_CHANGED, .retention_mode = 3, .retention_limit = 1 << 20},
    {.type = CATALOG_SEGMENT_CREATED, .node_id = 1},
    {.type = CATALOG_CURSORS_CREATED},
    {.type = CATALOG_GROUP_CREATED, .node_id = 7, .name = "group"},
    {.type = CATALOG_ENTRIES_GONE, .node_id = 5, .gap = {.next_sequence = 3, .next_offset = 99}},
};
#define RECORDS (sizeof(records) / sizeof(records[0]))

static void put(struct three *three, struct catalog_record *middle, uint64_t begin)
{
    struct catalog_record other = {.type = CATALOG_TOPIC_CREATED, .node_id = 9, .number = 16, .name = "other"};
    uint8_t bytes[CATALOG_RECORD_MAX];
    memset(three->bytes, 0, sizeof(three->bytes));
    middle->number = 17;
    middle->time_ns = UINT64_C(0x18d0c0b0a0908070);
    size_t size = catalog_record_encode(&other, LOG_ID, bytes);
    memcpy(three->bytes + begin - size, bytes, size);
    three->begin = begin;
    three->end = begin + catalog_record_encode(middle, LOG_ID, three->bytes + begin);
    other.number = 18;
    catalog_record_encode(&other, LOG_ID, three->bytes + three->end);
}

static bool is_lost(const struct three *three)
{
    return catalog_gap_is_lost(three->bytes, three->begin, three->end, LOG_ID);
}

static unsigned count_bits(const uint8_t *bytes, uint64_t size)
{
    unsigned bits = 0;
    for (uint64_t i = 0; i < size; i++)
        bits += (unsigned)__builtin_popcount(bytes[i]);
    return bits;
}

static void lose_each_sector(const struct three *three, size_t record)
{
    for (uint64_t at = three->begin; at < three->end;) {
        uint64_t end = min_u64(three->end, (at / SECTOR_BYTES + 1) * SECTOR_BYTES);
        struct three cut = *three;
        memset(cut.bytes + at, 0, end - at);
        /* Where there was but one bit, losing it is what flipping it is; and without any nothing is lost. */
        if (!is_lost(&cut) && count_bits(three->bytes + at, end - at) > 1)
            fail_msg("record %zu at %" PRIu64 ": lost from %" PRIu64 " to %" PRIu64 ", and taken for damaged", record,
                     three->begin, at, end);
        at = end;
    }
}

/* The 8 bytes at an edge, which is as little as a sector that is being written may lack. */
static void lose_word(const struct three *three, size_t record, uint64_t at)
{
    struct three cut = *three;
    memset(cut.bytes + at, 0, 8);
    if (!is_lost(&cut) && count_bits(three->bytes + at, 8) > 1)
        fail_msg("record %zu at %" PRIu64 ": 8 bytes lost at %" PRIu64 ", and taken for damaged", record, three->begin,
                 at);
}

static void lose_each_edge(const struct three *three, size_t record)
{
    for (uint64_t edge = 2 * SECTOR_BYTES; edge < three->end; edge += SECTOR_BYTES) {
        lose_word(three, record, edge - 8);
        lose_word(three, record, edge);
    }
}

static void flip_each_bit(struct three *three, size_t record)
{
    struct catalog_record ignored;
    uint64_t bits = (three->end - three->begin) * 8;
    for (uint64_t bit = 0; bit<bits; bit += bits> 2000 ? 509 : 1) {
        uint8_t *byte = three->bytes + three->begin + bit / 8;
        *byte ^= (uint8_t)(1u << bit % 8);
        bool holds =
            catalog_record_decode(three->bytes + three->begin, three->end - three->begin, LOG_ID, &ignored) > 0;
        if (!holds && is_lost(three)) /* it holds where only the zeros behind it are not */
            fail_msg("record %zu at %" PRIu64 ": bit %" PRIu64 " flipped, and taken for lost", record, three->begin,
                     bit);
        *byte ^= (uint8_t)(1u << bit % 8);
    }
}

/* At every place across the end of a sector, the long one over three or four. */
static void a_lost_sector_is_no_damage_and_a_flipped_bit_is(void **state)
{
    (void)state;
    memset(records[1].name, 'n', 1023);
    for (size_t i = 0; i < RECORDS; i++) {
        struct three three;
        for (uint64_t begin = SECTOR_BYTES + 8; begin < 2 * SECTOR_BYTES; begin += 8) {
            put(&three, &records[i], begin);
            if (three.end <= 2 * SECTOR_BYTES)
                continue;
            lose_each_sector(&three, i);
            lose_each_edge(&three, i);
            flip_each_bit(&three, i);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_sector_is_no_damage_and_a_flipped_bit_is),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
