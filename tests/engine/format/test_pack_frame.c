/* test_pack_frame.c - frames come back bit for bit, one wrong bit is corrected, and no length is trusted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <walrus/walrus.h>
#include <walrus/walrus_logged.h>

#include "format/pack_frame.h"
#include "format/record_header.h"
#include "support/random.h"

#define PLACE 136U
#define CANARY 0xeeU

/* From docs/internals/format-pack.md. */
enum { METHOD_BYTES = 1, METHOD_RECORDS = 2 };
enum { AT_SIZES = 32, AT_STORED_SIZES = 44, HEAD_BYTES = 56 };

static struct random_source source;
static struct frame_coder *coder;
static struct frame_origin origin;
static struct pack_frame frame;
static uint8_t plain[FRAME_PLAIN_MAX];
static uint8_t stored[FRAME_STORED_MAX];
static uint8_t decoded[FRAME_PLAIN_MAX + 1];

/* The fields of the next record, and the batch that its mark would cover. */
static struct record_header next;
static struct batch_commit batch;

static void begin(uint8_t framing)
{
    origin = (struct frame_origin){.seed = (uint32_t)random_next(&source), .framing = framing, .first_sequence = 1000};
    frame = (struct pack_frame){.place = PLACE};
    next = (struct record_header){.index = 5, .stream_offset = 77, .time_ns = 1767225600000000000};
    batch = (struct batch_commit){0};
}

/* `body` has the extension and the payload. */
static void add_record(uint8_t kind, const void *body, size_t payload_bytes)
{
    uint8_t *record = plain + frame.plain_bytes;
    size_t body_bytes = record_extension_bytes(&next) + payload_bytes;
    next.kind = kind;
    next.payload_bytes = (uint32_t)payload_bytes;
    next.payload_crc = crc32c(0, body, body_bytes);
    frame.plain_bytes += (uint32_t)record_total_bytes(&next);
    assert_true(frame.plain_bytes <= FRAME_PLAIN_MAX);
    memset(record, 0, record_total_bytes(&next));
    memcpy(record + RECORD_HEADER_BYTES, body, body_bytes);
    uint32_t crc = record_header_encode(&next, origin.seed, record);
    if (kind == RECORD_ENTRY) {
        next.index++;
        next.stream_offset += (uint32_t)payload_bytes + (origin.framing != WALRUS_FRAMING_WRITE);
    }
    if (kind == RECORD_ENTRY && (next.flags & RECORD_IN_BATCH)) {
        batch.entry_count++;
        batch.headers_crc = crc32c_4(batch.headers_crc, crc);
        batch.payload_bytes += payload_bytes;
    } else {
        batch = (struct batch_commit){0};
    }
}

static void put_commit(uint8_t *payload)
{
    batch.first_sequence = origin.first_sequence + next.index - batch.entry_count;
    batch_commit_encode(&batch, payload);
}

static void add_batch_of_lines(unsigned count)
{
    next.flags = RECORD_IN_BATCH;
    for (unsigned i = 0; i < count; i++) {
        char line[40];
        add_record(RECORD_ENTRY, line, (size_t)snprintf(line, sizeof line, "GET /orders/%u 200", i));
    }
    uint8_t payload[BATCH_COMMIT_BYTES];
    put_commit(payload);
    next.flags = 0;
    add_record(RECORD_BATCH_COMMIT, payload, sizeof payload);
}

static void add_random_record(void)
{
    static const uint8_t letters[] = {'a', 'b', 'c', 'd', 'e', 'f', 'g', 0xff, '\n', '\0'};
    uint8_t body[4096];
    next.flags = (uint8_t)random_below(&source, RECORD_FLAG_MASK + 1);
    next.durable_lag = (uint8_t)random_next(&source);
    next.time_ns += random_next(&source) >> random_below(&source, 64); /* it may wrap, and so go back */
    next.extension_words = random_percent(&source, 20) ? (uint16_t)random_below(&source, 300) : 0;
    size_t letter_count = sizeof letters - random_below(&source, 3);
    for (size_t i = 0; i < record_extension_bytes(&next) + 200; i++)
        body[i] = letters[random_below(&source, letter_count)];
    if (next.extension_words == 0 && random_percent(&source, 30)) {
        next.extension_words = LOGGED_EXTENSION_BYTES / 8;
        memset(body, 0, LOGGED_EXTENSION_BYTES);
        walrus_logged_field_write((random_next(&source) >> random_below(&source, 64)) *
                                      random_between(&source, 999, 1000),
                                  body + LOGGED_EXTENSION_BYTES - LOGGED_FIELD_BYTES);
    }
    if (random_percent(&source, 70)) {
        add_record(RECORD_ENTRY, body, random_below(&source, 200));
    } else if (random_percent(&source, 20)) {
        add_record(RECORD_DURABLE_MARK, body, 0);
    } else {
        if (random_percent(&source, 70))
            put_commit(body + record_extension_bytes(&next));
        if (random_percent(&source, 50))
            add_record(RECORD_BATCH_COMMIT, body, BATCH_COMMIT_BYTES);
        else
            add_record(RECORD_SHARED_COMMIT, body, SHARED_COMMIT_BYTES);
    }
}

/* What the decoder of the stream accepts is the stream of the plain records. */
static void check_stream(const uint8_t *copy)
{
    struct frame_stream *stream = malloc(FRAME_PLAIN_MAX);
    struct pack_frame indexed = frame;
    struct record_header header = {0};
    uint32_t size = 0;
    assert_non_null(stream);
    if (record_header_decode(plain, origin.seed, &header)) {
        indexed.index = header.index;
        indexed.stream_offset = header.stream_offset;
    }
    assert_int_equal(frame_decode_stream(coder, &origin, &indexed, copy, stream, FRAME_PLAIN_MAX), 0);
    for (size_t at = 0; stream->size > 0 && at < frame.plain_bytes; at += record_total_bytes(&header)) {
        assert_true(record_header_decode(plain + at, origin.seed, &header));
        if (header.kind != RECORD_ENTRY)
            continue;
        const uint8_t *payload = plain + at + RECORD_HEADER_BYTES + record_extension_bytes(&header);
        assert_int_equal(frame_stream_entries_before(stream, size + header.payload_bytes),
                         header.index - indexed.index);
        assert_int_equal(memcmp(stream->bytes + size, payload, header.payload_bytes), 0);
        size += header.payload_bytes + 1;
    }
    assert_int_equal(size, stream->size);
    free(stream);
}

/* The times that are decoded alone are those of the plain records. Returns their number. */
static size_t check_logged(const uint8_t *copy, uint32_t skipped)
{
    uint64_t times_ns[8];
    struct pack_frame indexed = frame;
    struct record_header header = {0};
    if (!record_header_decode(plain, origin.seed, &header))
        return 0;
    indexed.index = header.index;
    indexed.stream_offset = header.stream_offset;
    const uint32_t first = header.index + skipped;
    const size_t count = frame_decode_logged(coder, &origin, &indexed, copy, first, 8, times_ns);
    for (size_t at = 0, checked = 0; checked < count; at += record_total_bytes(&header)) {
        assert_true(at < frame.plain_bytes && record_header_decode(plain + at, origin.seed, &header));
        if (header.kind == RECORD_ENTRY && header.index >= first)
            assert_int_equal(times_ns[checked++], load_le64(plain + at + RECORD_HEADER_BYTES + 8));
    }
    return count;
}

/* Decodes a copy of exactly the stored size, so that a sanitizer sees a read past it. */
static int decode(size_t *wrong_byte)
{
    uint8_t *copy = malloc(frame.stored_bytes);
    assert_non_null(copy);
    memcpy(copy, stored, frame.stored_bytes);
    check_stream(copy);
    memset(decoded, CANARY, frame.plain_bytes + 1);
    int verdict = frame_decode(coder, &origin, &frame, copy, decoded, wrong_byte);
    memcpy(stored, copy, frame.stored_bytes);
    free(copy);
    assert_int_equal(decoded[frame.plain_bytes], CANARY);
    if (verdict != FRAME_BAD)
        assert_memory_equal(decoded, plain, frame.plain_bytes);
    return verdict;
}

static void assert_verdict(int expected)
{
    size_t wrong_byte = 0;
    assert_int_equal(decode(&wrong_byte), expected);
}

static void assert_round_trip(int method)
{
    assert_int_equal(frame_encode(coder, &origin, &frame, plain, 6, stored), 0);
    assert_int_equal(stored[0], method);
    assert_in_range(frame.stored_bytes, 1, frame.plain_bytes + HEAD_BYTES);
    assert_verdict(FRAME_SOUND);
}

static void fix_stored_crc(void)
{
    frame.stored_crc = crc32c(crc32c_4(origin.seed, frame.place), stored, frame.stored_bytes);
}

static void records_of_every_shape_come_back(void **state)
{
    (void)state;
    for (unsigned round = 0; round < 300; round++) {
        begin((uint8_t)(round % 3));
        origin.stores_steps = round % 2 == 0;
        for (uint64_t left = random_between(&source, 1, 60); left > 0; left--)
            add_random_record();
        assert_round_trip(METHOD_RECORDS);
        (void)check_logged(stored, round % 4 / 2);
    }
}

static void logged_times_are_decoded_alone(void **)
{
    uint8_t body[SHARED_COMMIT_BYTES] = {};
    begin(WALRUS_FRAMING_LINE);
    origin.stores_steps = true;
    for (unsigned i = 0; i < 6; i++) {
        next.flags = RECORD_IN_BATCH;
        next.extension_words = LOGGED_EXTENSION_BYTES / 8;
        memset(body, 0, sizeof body);
        walrus_logged_field_write(next.time_ns - random_below(&source, 1'000'000),
                                  body + LOGGED_EXTENSION_BYTES - LOGGED_FIELD_BYTES);
        add_record(RECORD_ENTRY, body, 4);
        next.flags = next.extension_words = 0;
        if (i % 2 == 0) /* the other commit marks are explicit */
            put_commit(body);
        if (i < 2)
            add_record(RECORD_BATCH_COMMIT, body, BATCH_COMMIT_BYTES);
        else if (i < 4)
            add_record(RECORD_SHARED_COMMIT, body, SHARED_COMMIT_BYTES);
        else
            add_record(RECORD_DURABLE_MARK, body, 0);
    }
    add_batch_of_lines(3);
    assert_round_trip(METHOD_RECORDS);
    for (uint32_t skipped = 0; skipped < 10; skipped++)
        assert_int_equal(check_logged(stored, skipped), 6 - min_u64(skipped, 6));
    stored[frame.stored_bytes - 1] ^= 1;
    assert_int_equal(check_logged(stored, 0), 0);
}

static void the_largest_frames_come_back(void **state)
{
    (void)state;
    static uint8_t noise[FRAME_PLAIN_MAX];
    for (size_t i = 0; i < sizeof noise; i += 8)
        store_le64(noise + i, random_next(&source));

    begin(WALRUS_FRAMING_WRITE);
    while (frame.plain_bytes < FRAME_PLAIN_MAX) {
        next.time_ns--; /* the longest varint */
        add_record(RECORD_ENTRY, "", 0);
    }
    assert_round_trip(METHOD_RECORDS);

    begin(WALRUS_FRAMING_LINE);
    next.extension_words = RECORD_EXTENSION_MAX / 8;
    add_record(RECORD_ENTRY, noise, FRAME_PLAIN_MAX - RECORD_HEADER_BYTES - RECORD_EXTENSION_MAX);
    assert_round_trip(METHOD_RECORDS);

    memcpy(plain, noise, sizeof noise);
    assert_round_trip(METHOD_BYTES);
    assert_int_equal(frame.stored_bytes, FRAME_PLAIN_MAX + 1);
}

static void anything_but_whole_valid_records_comes_back_as_bytes(void **state)
{
    (void)state;
    begin(WALRUS_FRAMING_LINE);
    add_record(RECORD_ENTRY, "first", 5);
    add_record(RECORD_ENTRY, "second", 6);
    for (size_t i = 0; i < frame.plain_bytes; i++) { /* headers, payloads and padding */
        plain[i] ^= 1;
        assert_round_trip(METHOD_BYTES);
        plain[i] ^= 1;
    }
    for (frame.plain_bytes = 1; frame.plain_bytes <= 80; frame.plain_bytes++)
        assert_round_trip(frame.plain_bytes % 40 == 0 ? METHOD_RECORDS : METHOD_BYTES);

    uint32_t *const counters[] = {&next.index, &next.stream_offset};
    for (size_t i = 0; i < 2; i++) {
        begin(WALRUS_FRAMING_LINE);
        add_record(RECORD_ENTRY, "first", 5);
        ++*counters[i];
        add_record(RECORD_ENTRY, "second", 6);
        assert_round_trip(METHOD_BYTES);
    }
}

static void lines_and_their_marks_need_no_lengths_or_checksums(void **state)
{
    (void)state;
    begin(WALRUS_FRAMING_LINE);
    add_batch_of_lines(99);
    add_batch_of_lines(99);
    assert_round_trip(METHOD_RECORDS);
    assert_int_equal(load_le32(stored + AT_SIZES), next.stream_offset - 77);
    assert_int_equal(load_le32(stored + AT_SIZES + 4), 200 * 3); /* a shape, a lag and a time */
    assert_int_equal(load_le32(stored + AT_SIZES + 8), 0);
    assert_true(frame.stored_bytes < frame.plain_bytes / 10);
}

static void make_small_frame(int method)
{
    begin(WALRUS_FRAMING_LINE);
    add_batch_of_lines(20);
    next.extension_words = 1;
    add_record(RECORD_ENTRY, "metadatatwo\nlines", 9);
    if (method == METHOD_BYTES)
        frame.plain_bytes--;
    assert_round_trip(method);
}

static void every_wrong_bit_is_corrected(void **state)
{
    (void)state;
    for (int method = METHOD_BYTES; method <= METHOD_RECORDS; method++) {
        make_small_frame(method);
        for (size_t bit = 0; bit < (size_t)frame.stored_bytes * 8; bit++) {
            uint8_t right = stored[bit / 8];
            size_t wrong_byte = SIZE_MAX;
            stored[bit / 8] ^= (uint8_t)(1U << bit % 8);
            assert_int_equal(decode(&wrong_byte), FRAME_MENDED);
            assert_int_equal(wrong_byte, bit / 8);
            assert_int_equal(stored[bit / 8], right);
        }
    }
}

static void a_correction_needs_the_plain_checksum(void **state)
{
    (void)state;
    make_small_frame(METHOD_RECORDS);
    stored[HEAD_BYTES] ^= 1;
    uint8_t wrong = stored[HEAD_BYTES];
    frame.plain_crc ^= 1;
    assert_verdict(FRAME_BAD);
    assert_int_equal(stored[HEAD_BYTES], wrong);
}

static void a_frame_of_another_place_or_block_is_bad(void **state)
{
    (void)state;
    begin(WALRUS_FRAMING_LINE);
    frame.plain_bytes = 100;
    memset(plain, 'x', frame.plain_bytes);
    assert_round_trip(METHOD_BYTES);
    frame.place += 8;
    assert_verdict(FRAME_BAD);
    frame.place = PLACE;
    origin.seed ^= 1;
    assert_verdict(FRAME_BAD);
}

static void a_frame_of_another_length_is_bad(void **state)
{
    (void)state;
    for (int method = METHOD_BYTES; method <= METHOD_RECORDS; method++) {
        make_small_frame(method);
        const struct pack_frame right = frame;
        for (frame.stored_bytes = 1; frame.stored_bytes < right.stored_bytes + 20; frame.stored_bytes++) {
            fix_stored_crc();
            assert_verdict(frame.stored_bytes == right.stored_bytes ? FRAME_SOUND : FRAME_BAD);
        }
        frame = right;
        for (frame.plain_bytes = 1; frame.plain_bytes < right.plain_bytes + 40; frame.plain_bytes++) {
            frame.plain_crc = crc32c(0, plain, frame.plain_bytes);
            assert_verdict(frame.plain_bytes == right.plain_bytes ? FRAME_SOUND : FRAME_BAD);
        }
    }
}

static void a_wrong_field_in_the_head_is_bad(void **state)
{
    (void)state;
    static const uint32_t errors[] = {1, UINT32_MAX, 32, FRAME_PLAIN_MAX, 1U << 31};
    make_small_frame(METHOD_RECORDS);
    for (size_t at = 4; at < HEAD_BYTES; at += 4) {
        uint32_t right = load_le32(stored + at);
        for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
            store_le32(stored + at, right + errors[i]);
            fix_stored_crc();
            assert_verdict(FRAME_BAD);
        }
        store_le32(stored + at, right);
    }
}

/* The sections of one short record do not shrink, so the test can change its columns. */
static void a_wrong_column_is_bad(void **state)
{
    (void)state;
    for (uint8_t framing = 0; framing < 3; framing++) {
        begin(framing);
        next.extension_words = 1;
        add_record(RECORD_ENTRY, "metadataa\n\0b", 4);
        assert_round_trip(METHOD_RECORDS);
        assert_int_equal(load_le32(stored + AT_STORED_SIZES + 4), 5);
        uint8_t *columns = stored + HEAD_BYTES + load_le32(stored + AT_STORED_SIZES);
        for (size_t at = 0; at < 5; at++) {
            for (unsigned step = 1; step <= 256; step++) {
                columns[at]++;
                fix_stored_crc();
                assert_verdict(step == 256 ? FRAME_SOUND : FRAME_BAD);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(records_of_every_shape_come_back),
        cmocka_unit_test(logged_times_are_decoded_alone),
        cmocka_unit_test(the_largest_frames_come_back),
        cmocka_unit_test(anything_but_whole_valid_records_comes_back_as_bytes),
        cmocka_unit_test(lines_and_their_marks_need_no_lengths_or_checksums),
        cmocka_unit_test(every_wrong_bit_is_corrected),
        cmocka_unit_test(a_correction_needs_the_plain_checksum),
        cmocka_unit_test(a_frame_of_another_place_or_block_is_bad),
        cmocka_unit_test(a_frame_of_another_length_is_bad),
        cmocka_unit_test(a_wrong_field_in_the_head_is_bad),
        cmocka_unit_test(a_wrong_column_is_bad),
    };
    source.state = test_seed();
    printf("seed %llu\n", (unsigned long long)source.state);
    coder = frame_coder_create();
    if (!coder)
        return 1;
    int failures = cmocka_run_group_tests(tests, NULL, NULL);
    frame_coder_destroy(coder);
    return failures;
}
