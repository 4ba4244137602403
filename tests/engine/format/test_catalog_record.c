/*
 * test_catalog_record.c - the catalogue's records: their bytes, fields that are not known, and bounds.
 */
#include "golden_bytes.h"

#include "base/bytes.h"
#include "base/checksum.h"
#include "format/catalog_record.h"

static const char golden_topic_created[] =
    "475a36e8440000000d0c0b0a0000000001000000000000002827262524232221708090a0b0c0d018010006006c6f6773"
    "2f6102000400a001000003000400e803000004000400785634120500010002060001000207000400fa00000000000000";
static const char golden_topic_deleted[] =
    "232b5ac910000000070000000000000002000000000000000900000000000000708090a0b0c0d018";
static const char golden_root_changed[] =
    "a304e02d3a000000080000000000000005000000000000000100000000000000050000000000000002000400ed010000"
    "03000400010000000400040002000000050001000006000100000700040000000000000000000000";
/* Namespace 11, 'ns', with the fields 99 (6 bytes) and 1000 (none) among those that version 1 has. */
static const char golden_unknown_fields[] =
    "214c833c3c000000090000000000000003000000000000000b0000000000000006000000000000006300060066757475"
    "7265010002006e7302000400c00100000300040004000000e8030000040004000500000000000000";

static const struct catalog_record some_topic = {.type = CATALOG_TOPIC_CREATED,
                                                 .number = 0x0a0b0c0d,
                                                 .node_id = NODE_ID,
                                                 .time_ns = TIME_NS,
                                                 .mode = 0640,
                                                 .uid = 1000,
                                                 .gid = 0x12345678,
                                                 .framing = 2,
                                                 .sync_mode = 2,
                                                 .sync_interval_ms = 250,
                                                 .name = "logs/a"};

static void assert_same_record(const struct catalog_record *a, const struct catalog_record *b)
{
    assert_int_equal(a->type, b->type);
    assert_int_equal(a->number, b->number);
    assert_int_equal(a->node_id, b->node_id);
    assert_int_equal(a->time_ns, b->time_ns);
    assert_int_equal(a->mode, b->mode);
    assert_int_equal(a->uid, b->uid);
    assert_int_equal(a->gid, b->gid);
    assert_int_equal(a->framing, b->framing);
    assert_int_equal(a->sync_mode, b->sync_mode);
    assert_int_equal(a->sync_interval_ms, b->sync_interval_ms);
    assert_string_equal(a->name, b->name);
    assert_int_equal(a->retention_bytes, b->retention_bytes);
    assert_string_equal(a->annotation, b->annotation);
}

static void catalog_records_have_the_written_bytes(void **state)
{
    (void)state;
    const struct catalog_record deleted = {
        .type = CATALOG_TOPIC_DELETED, .number = 7, .node_id = 9, .time_ns = TIME_NS};
    const struct catalog_record root = {
        .type = CATALOG_CHANGED, .number = 8, .node_id = 1, .time_ns = 5, .mode = 0755, .uid = 1, .gid = 2};
    const struct {
        const struct catalog_record *record;
        const char *hex;
    } cases[] = {{&some_topic, golden_topic_created}, {&deleted, golden_topic_deleted}, {&root, golden_root_changed}};
    for (size_t i = 0; i < 3; i++) {
        uint8_t bytes[CATALOG_RECORD_MAX];
        struct catalog_record decoded;
        memset(bytes, 0xee, sizeof(bytes));
        size_t size = catalog_record_encode(cases[i].record, LOG_ID, bytes);
        assert_hex(bytes, size, cases[i].hex);
        assert_int_equal(catalog_record_decode(bytes, sizeof(bytes), LOG_ID, &decoded), size);
        assert_same_record(&decoded, cases[i].record);
        assert_int_equal(catalog_record_decode(bytes, size, LOG_ID, &decoded), size);
        assert_int_equal(catalog_record_decode(bytes, size, LOG_ID + 1, &decoded), 0);
    }
}

static void unknown_catalog_fields_are_passed_over(void **state)
{
    (void)state;
    const struct catalog_record wanted = {.type = CATALOG_NAMESPACE_CREATED,
                                          .number = 9,
                                          .node_id = 11,
                                          .time_ns = 6,
                                          .mode = 0700,
                                          .uid = 4,
                                          .gid = 5,
                                          .name = "ns"};
    uint8_t bytes[200];
    struct catalog_record decoded;
    size_t size = from_hex(golden_unknown_fields, bytes);
    assert_int_equal(catalog_record_decode(bytes, size, LOG_ID, &decoded), size);
    assert_same_record(&decoded, &wanted);
}

static void catalog_record_bounds_hold(void **state)
{
    (void)state;
    uint8_t bytes[CATALOG_RECORD_MAX + 8], copy[CATALOG_RECORD_MAX + 8];
    struct catalog_record record = some_topic, decoded;
    memset(record.name, 'n', 1023);
    record.name[1023] = '\0';
    memset(record.annotation, 'a', CATALOG_ANNOTATION_MAX);
    record.retention_mode = record.drops_unfinished = 1;
    record.retention_bytes = record.partitions = 7;
    size_t size = catalog_record_encode(&record, LOG_ID, bytes);
    assert_true(size <= CATALOG_RECORD_MAX);
    assert_int_equal(catalog_record_decode(bytes, size, LOG_ID, &decoded), size);
    assert_same_record(&decoded, &record);
    size_t body_end = 24 + load_le32(bytes + 4);
    /* One byte less than the body is never looked beyond: ASan watches. */
    for (size_t cut = 0; cut < body_end; cut++) {
        uint8_t *exact = malloc(cut + 1);
        memcpy(exact, bytes, cut);
        assert_int_equal(catalog_record_decode(exact, cut, LOG_ID, &decoded), 0);
        free(exact);
    }
    static const uint32_t bodies[] = {0, 15, 2049, 0x7fffffff, 0xffffffff};
    for (size_t i = 0; i < sizeof(bodies) / sizeof(bodies[0]); i++) {
        memcpy(copy, bytes, sizeof(copy));
        store_le32(copy + 4, bodies[i]);
        assert_int_equal(catalog_record_decode(copy, sizeof(copy), LOG_ID, &decoded), 0);
    }
}

/* Valid checksums over nonsense: a field that says more than there is, a name too long, values of a wrong size. */
static void nonsense_catalog_fields_are_harmless(void **state)
{
    (void)state;
    uint64_t seed = random_seed("nonsense_catalog_fields_are_harmless");
    for (int round = 0; round < 20000; round++) {
        uint8_t bytes[CATALOG_RECORD_MAX], id[8];
        struct catalog_record decoded;
        size_t body = 16 + random_next(&seed) % (round % 2 ? 100 : 2033);
        uint8_t *exact = malloc(24 + body);
        payload_fill(bytes, 24 + body, random_next(&seed));
        memcpy(exact, bytes, 24 + body);
        for (size_t at = 40; at + 4 < 24 + body; at += 4 + random_next(&seed) % 40) {
            store_le16(exact + at, (uint16_t)(random_next(&seed) % 9));
            store_le16(exact + at + 2, (uint16_t)(random_next(&seed) % 64));
        }
        store_le32(exact + 4, (uint32_t)body);
        store_le64(id, LOG_ID);
        store_le32(exact, crc32c(crc32c(0, id, 8), exact + 4, 20 + body));
        assert_int_not_equal(catalog_record_decode(exact, 24 + body, LOG_ID, &decoded), 0);
        assert_true(strnlen(decoded.name, sizeof(decoded.name)) < sizeof(decoded.name));
        free(exact);
    }
}

static void catalog_record_flips_are_noticed(void **state)
{
    (void)state;
    uint8_t bytes[CATALOG_RECORD_MAX];
    struct catalog_record decoded;
    catalog_record_encode(&some_topic, LOG_ID, bytes);
    size_t body_end = 24 + load_le32(bytes + 4);
    for (size_t bit = 0; bit < 8 * body_end; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
        assert_int_equal(catalog_record_decode(bytes, sizeof(bytes), LOG_ID, &decoded), 0);
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(catalog_records_have_the_written_bytes),
        cmocka_unit_test(unknown_catalog_fields_are_passed_over),
        cmocka_unit_test(catalog_record_bounds_hold),
        cmocka_unit_test(nonsense_catalog_fields_are_harmless),
        cmocka_unit_test(catalog_record_flips_are_noticed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
