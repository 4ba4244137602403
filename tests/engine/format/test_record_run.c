/* test_record_run.c - both builds of the loops over many records, against the making of one record at a time. */
#include "temp_log.h"

#include "format/record_header.h"
#include "format/record_run.h"

#define SEED 0x1234abcdu
#define FIRST_INDEX 5u
#define FIRST_OFFSET 77u
#define ENTRIES 310u
#define BYTES_MAX (128u << 10)
#define CANARY 0xeeu

static const struct record_run_batch common = {.flags = RECORD_IN_BATCH,
                                               .time_ns = 1767225600000000000,
                                               .first_sequence = 1000,
                                               .durable_sequence = 1010,
                                               .length_max = 5000,
                                               .headers_crc = 42};

struct sample {
    struct record_run run;
    struct walrus_slice entries[ENTRIES];
    size_t record_at[ENTRIES + 1];
    size_t stream_at[ENTRIES + 1];
    uint32_t headers_crc;
    uint8_t stream[BYTES_MAX];
    uint8_t records[BYTES_MAX];
    uint8_t made[BYTES_MAX];
};

/* Every length at which one way of summing up gives way to another. */
static size_t length_of(size_t entry)
{
    return entry < 300 ? entry : 4091 + entry - 300;
}

static struct sample *sample_make(bool portable, uint32_t delimiter_bytes)
{
    struct sample *sample = calloc(1, sizeof(*sample));
    assert_non_null(sample);
    sample->run = (struct record_run){SEED, delimiter_bytes, FIRST_INDEX, FIRST_OFFSET, portable};
    sample->headers_crc = common.headers_crc;
    payload_fill(sample->stream, BYTES_MAX, random_seed("record run"));
    for (size_t i = 0; i < ENTRIES; i++) {
        size_t length = length_of(i);
        uint8_t *payload = sample->stream + sample->stream_at[i], *record = sample->records + sample->record_at[i];
        struct record_header header = {
            .payload_crc = crc32c(0, payload, length),
            .payload_bytes = (uint32_t)length,
            .index = (uint32_t)(FIRST_INDEX + i),
            .stream_offset = (uint32_t)(FIRST_OFFSET + sample->stream_at[i]),
            .kind = RECORD_ENTRY,
            .flags = common.flags,
            .durable_lag = record_lag_encode(common.first_sequence + FIRST_INDEX + i, common.durable_sequence),
            .time_ns = common.time_ns};
        sample->headers_crc = crc32c_4(sample->headers_crc, record_header_encode(&header, SEED, record));
        memcpy(record + RECORD_HEADER_BYTES, payload, length);
        memset(payload + length, '\n', delimiter_bytes);
        sample->entries[i] = (struct walrus_slice){length > 0 ? payload : NULL, length};
        sample->record_at[i + 1] = sample->record_at[i] + record_bytes(length);
        sample->stream_at[i + 1] = sample->stream_at[i] + length + delimiter_bytes;
    }
    return sample;
}

static void assert_done(const struct sample *sample, const struct record_run *run, size_t bytes, size_t count)
{
    assert_int_equal(run->index, FIRST_INDEX + count);
    assert_int_equal(run->stream_offset, FIRST_OFFSET + sample->stream_at[count]);
    assert_int_equal(bytes, sample->record_at[count]);
}

static void assert_encodes(struct sample *sample, struct record_run_batch *batch, size_t count, size_t room,
                           size_t expected)
{
    struct record_run run = sample->run;
    memset(sample->made, CANARY, BYTES_MAX);
    size_t bytes = record_run_encode(&run, batch, sample->entries, count, sample->made, room);
    assert_done(sample, &run, bytes, expected);
    assert_memory_equal(sample->made, sample->records, bytes);
    assert_int_equal(sample->made[bytes], CANARY);
}

static void assert_decodes(struct sample *sample, size_t size, size_t count, size_t room, size_t expected)
{
    struct record_run run = sample->run;
    memset(sample->made, CANARY, BYTES_MAX);
    assert_done(sample, &run, record_run_decode(&run, sample->records, size, count, '\n', sample->made, room),
                expected);
    assert_memory_equal(sample->made, sample->stream, sample->stream_at[expected]);
    assert_int_equal(sample->made[room], CANARY);
}

static void check_encoding(struct sample *sample)
{
    struct record_run_batch batch = common;
    assert_encodes(sample, &batch, ENTRIES, sample->record_at[ENTRIES], ENTRIES);
    assert_int_equal(batch.headers_crc, sample->headers_crc);
    assert_encodes(sample, &batch, 0, BYTES_MAX, 0);
    assert_encodes(sample, &batch, 100, BYTES_MAX, 100);
    assert_encodes(sample, &batch, ENTRIES, sample->record_at[100] - 1, 99);
    batch.length_max = 200;
    assert_encodes(sample, &batch, ENTRIES, BYTES_MAX, 201);
}

static void check_limits_of_decoding(struct sample *sample)
{
    size_t size = sample->record_at[ENTRIES], room = sample->stream_at[ENTRIES];
    assert_decodes(sample, size, ENTRIES + 1, room, ENTRIES);
    assert_decodes(sample, size, 100, room, 100);
    assert_decodes(sample, sample->record_at[100] - 1, ENTRIES, room, 99);
    assert_decodes(sample, sample->record_at[100] + RECORD_HEADER_BYTES - 1, ENTRIES, room, 100);
    assert_decodes(sample, size, ENTRIES, sample->stream_at[100] - 1, 99);
    assert_decodes(sample, size, ENTRIES, 0, 0);
}

static void check_damage(struct sample *sample)
{
    static const size_t victims[] = {1, 63, 64, 127, 128, 299, 304, 305};
    size_t size = sample->record_at[ENTRIES], room = sample->stream_at[ENTRIES];
    for (size_t i = 0; i < sizeof(victims) / sizeof(victims[0]); i++) {
        uint8_t *record = sample->records + sample->record_at[victims[i]];
        for (size_t at = RECORD_HEADER_BYTES + length_of(victims[i]); at-- > 0; at -= at > 400 ? 96 : 0) {
            record[at] ^= 0x10;
            assert_decodes(sample, size, ENTRIES, room, victims[i]);
            record[at] ^= 0x10;
        }
    }
}

/* Records whose checksums hold. */
static void check_strangers(struct sample *sample)
{
    uint8_t *record = sample->records + sample->record_at[BATCH_COMMIT_BYTES];
    struct record_header own = {0};
    assert_true(record_header_decode(record, SEED, &own));
    struct record_header others[] = {own, own, own, own};
    others[0].index++;
    others[1].stream_offset++;
    others[2].kind = RECORD_BATCH_COMMIT;
    others[3].extension_words = 1;
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        record_header_encode(&others[i], SEED, record);
        assert_decodes(sample, sample->record_at[ENTRIES], ENTRIES, sample->stream_at[ENTRIES], BATCH_COMMIT_BYTES);
    }
}

static void in_every_way(void (*check)(struct sample *sample))
{
    for (unsigned way = 0; way < 4; way++) {
        struct sample *sample = sample_make(way & 1, way >> 1);
        check(sample);
        free(sample);
    }
}

static void records_are_those_made_one_by_one(void **state)
{
    (void)state;
    in_every_way(check_encoding);
}

static void decoding_keeps_to_its_limits(void **state)
{
    (void)state;
    in_every_way(check_limits_of_decoding);
}

static void decoding_ends_before_damage(void **state)
{
    (void)state;
    in_every_way(check_damage);
}

static void decoding_ends_before_what_is_not_the_next_entry(void **state)
{
    (void)state;
    in_every_way(check_strangers);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(records_are_those_made_one_by_one),
        cmocka_unit_test(decoding_keeps_to_its_limits),
        cmocka_unit_test(decoding_ends_before_damage),
        cmocka_unit_test(decoding_ends_before_what_is_not_the_next_entry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
