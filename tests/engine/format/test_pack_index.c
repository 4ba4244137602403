/* test_pack_index.c - the header, index and trailer of a pack. */
#include "temp_log.h"

#include "format/pack_index.h"

#define FRAMES 2U
#define HEADER_BYTES 136U
#define INDEX_BYTES (FRAMES * PACK_ITEM_BYTES + 8)
#define TRAILER_BYTES (INDEX_BYTES + HEADER_BYTES + PACK_FOOTER_BYTES)

static const struct block_header sample = {
    .log_id = 7,
    .segment_id = 3,
    .segment_offset = 8192,
    .block_bytes = 4096,
    .topic_id = 2,
    .salt = 0x1122334455667788,
    .pack = {.plain_bytes = FRAME_PLAIN_MAX + 4096, .frame_count = FRAMES, .entry_count = 90, .stream_bytes = 5000},
    .name_bytes = 6,
    .name = "orders"};

/* They fill the plain block and the pack to the last byte. */
static const struct pack_frame sample_frames[FRAMES] = {
    {.place = HEADER_BYTES,
     .plain_bytes = FRAME_PLAIN_MAX,
     .position = HEADER_BYTES + INDEX_BYTES,
     .stored_bytes = 1000,
     .time_ns = UINT64_MAX,
     .starts_entry = true,
     .stored_crc = 1,
     .plain_crc = 2},
    {.place = HEADER_BYTES + FRAME_PLAIN_MAX,
     .plain_bytes = 4096 - HEADER_BYTES,
     .position = HEADER_BYTES + INDEX_BYTES + 1000,
     .stored_bytes = 4096 - HEADER_BYTES - INDEX_BYTES - 1000 - TRAILER_BYTES,
     .index = 80,
     .stream_offset = 4000,
     .time_ns = 5,
     .stored_crc = 3,
     .plain_crc = 4},
};

static void assert_is_sample(const uint8_t *index)
{
    struct pack_frame frames[FRAMES];
    assert_true(pack_index_decode(&sample, index, frames));
    for (size_t i = 0; i < FRAMES; i++) {
        const struct pack_frame *expected = &sample_frames[i];
        assert_int_equal(frames[i].place, expected->place);
        assert_int_equal(frames[i].plain_bytes, expected->plain_bytes);
        assert_int_equal(frames[i].position, expected->position);
        assert_int_equal(frames[i].stored_bytes, expected->stored_bytes);
        assert_int_equal(frames[i].index, expected->index);
        assert_int_equal(frames[i].stream_offset, expected->stream_offset);
        assert_int_equal(frames[i].time_ns, expected->time_ns);
        assert_int_equal(frames[i].starts_entry, expected->starts_entry);
        assert_int_equal(frames[i].stored_crc, expected->stored_crc);
        assert_int_equal(frames[i].plain_crc, expected->plain_crc);
    }
}

static void an_index_needs_every_bit_and_its_salt(void **state)
{
    (void)state;
    uint8_t index[INDEX_BYTES];
    struct pack_frame frames[FRAMES];
    pack_index_encode(&sample, sample_frames, index);
    assert_is_sample(index);
    for (size_t bit = 0; bit < sizeof index * 8; bit++) {
        index[bit / 8] ^= (uint8_t)(1U << bit % 8);
        assert_false(pack_index_decode(&sample, index, frames));
        index[bit / 8] ^= (uint8_t)(1U << bit % 8);
    }
    struct block_header other = sample;
    other.salt++;
    assert_false(pack_index_decode(&other, index, frames));
}

static bool accepts_last_frame(const struct block_header *pack, uint32_t plain_bytes, uint32_t stored_bytes)
{
    uint8_t index[INDEX_BYTES];
    struct pack_frame frames[FRAMES] = {sample_frames[0], {.plain_bytes = plain_bytes, .stored_bytes = stored_bytes}};
    pack_index_encode(pack, frames, index);
    return pack_index_decode(pack, index, frames);
}

static void frames_must_fit(void **state)
{
    (void)state;
    const struct pack_frame *last = &sample_frames[1];
    assert_false(accepts_last_frame(&sample, last->plain_bytes + 1, last->stored_bytes));
    assert_false(accepts_last_frame(&sample, last->plain_bytes, last->stored_bytes + 1));
    assert_false(accepts_last_frame(&sample, 0, 1));
    assert_false(accepts_last_frame(&sample, 1, 0));

    struct block_header large = sample;
    large.block_bytes = BLOCK_BYTES_MAX;
    large.pack.plain_bytes = BLOCK_BYTES_MAX;
    assert_true(accepts_last_frame(&large, FRAME_PLAIN_MAX, FRAME_STORED_MAX));
    assert_false(accepts_last_frame(&large, FRAME_PLAIN_MAX + 1, 1));
    assert_false(accepts_last_frame(&large, 1, FRAME_STORED_MAX + 1));
    assert_false(accepts_last_frame(&large, 1, UINT32_MAX));
}

static void a_trailer_has_the_header_and_the_index(void **state)
{
    (void)state;
    uint8_t page[BLOCK_ALIGNMENT] = {0};
    uint8_t *trailer = page + sizeof page - TRAILER_BYTES;
    struct block_header found;
    assert_int_equal(pack_trailer_bytes(HEADER_BYTES, FRAMES), TRAILER_BYTES);
    pack_trailer_encode(&sample, sample_frames, trailer);
    assert_true(pack_trailer_decode(page, &found));
    assert_int_equal(found.segment_offset, sample.segment_offset);
    assert_memory_equal(&found.pack, &sample.pack, sizeof found.pack);
    assert_is_sample(trailer);
    for (size_t bit = (size_t)INDEX_BYTES * 8; bit < (size_t)TRAILER_BYTES * 8; bit++) {
        trailer[bit / 8] ^= (uint8_t)(1U << bit % 8);
        assert_false(pack_trailer_decode(page, &found));
        trailer[bit / 8] ^= (uint8_t)(1U << bit % 8);
    }
}

static void a_summary_has_limits(void **state)
{
    (void)state;
    static const struct pack_summary wrong[] = {
        {4097, 1, 1, 0},    {BLOCK_BYTES_MAX + 4096, 1, 1, 0},
        {4096, 0, 1, 0},    {4096, PACK_FRAMES_MAX + 1, 1, 0},
        {4096, 1, 0, 0},    {4096, 1, 4097, 0},
        {4096, 1, 1, 4097},
    };
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        uint8_t bytes[BLOCK_HEADER_MAX];
        struct block_header header = sample;
        header.pack = wrong[i];
        assert_false(block_header_decode(bytes, block_header_encode(&header, bytes), &header));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_index_needs_every_bit_and_its_salt),
        cmocka_unit_test(frames_must_fit),
        cmocka_unit_test(a_trailer_has_the_header_and_the_index),
        cmocka_unit_test(a_summary_has_limits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
