/*
 * fuzz_pack.c - the frames, index and trailer of a pack. The first byte chooses the framing and what the rest of the
 * input is. Checksums are recomputed, so that the input reaches the code behind them. Buffers have their exact sizes,
 * so that a sanitizer sees every step too far.
 */
#include <string.h>

#include "format/pack_index.h"
#include "format/pack_sections.h"
#include "format/record_header.h"
#include "fuzz.h"

enum input_kind { INPUT_STORED, INPUT_SECTIONS, INPUT_PLAIN, INPUT_INDEX, INPUT_KINDS };

/* From docs/internals/format-pack.md. */
enum { AT_STREAM_CRC = 12, AT_STREAM_BYTES = 32, HEAD_BYTES = 56 };

static struct frame_coder *coder;
static struct frame_origin origin = {.seed = 0x1234abcd, .first_sequence = 1000};

static uint8_t *allocate(size_t size)
{
    uint8_t *bytes = calloc(size > 0 ? size : 1, 1);
    MUST(bytes != NULL);
    return bytes;
}

static uint8_t *copy_of(const uint8_t *data, size_t size)
{
    return memcpy(allocate(size), data, size);
}

/* If both decoders accept a frame, they agree about its entries. `plain` is NULL for a bad frame. */
static void decode_stream(struct pack_frame frame, const uint8_t *stored, const uint8_t *plain)
{
    const size_t capacity = min_u64(sizeof(struct frame_stream) + frame.plain_bytes, FRAME_PLAIN_MAX);
    struct frame_stream *stream = (struct frame_stream *)allocate(capacity);
    if (frame.stored_bytes >= HEAD_BYTES) {
        frame.index = load_le32(stored + 16);
        frame.stream_offset = load_le32(stored + 20);
    }
    MUST(frame_decode_stream(coder, &origin, &frame, stored, stream, capacity) == 0);
    MUST(stream->size == 0 || frame_stream_entries_before(stream, stream->size) == stream->entry_count);
    uint32_t entries = 0;
    struct record_header header;
    for (size_t at = 0; plain && stream->size > 0 && at < frame.plain_bytes; at += record_total_bytes(&header)) {
        MUST(record_header_decode(plain + at, origin.seed, &header));
        entries += record_entry_count(&header);
    }
    MUST(entries == 0 || entries == stream->entry_count);
    free(stream);
}

/* The frame comes back, also with one wrong bit. */
static void round_trip(const uint8_t *plain, size_t size)
{
    static uint8_t encoded[FRAME_STORED_MAX];
    struct pack_frame frame = {.place = 136, .plain_bytes = (uint32_t)size};
    MUST(frame_encode(coder, &origin, &frame, plain, 1, encoded) == 0 && frame.stored_bytes > 0);
    uint8_t *stored = copy_of(encoded, frame.stored_bytes);
    uint8_t *decoded = allocate(size);
    /* The search for the bit starts at the end, so a bit near it keeps the fuzzer fast. */
    size_t flipped = frame.stored_bytes - 1 - frame.plain_crc % min_u64(frame.stored_bytes, 16);
    size_t wrong_byte = flipped;
    bool is_damaged = frame.stored_crc & 8;
    if (is_damaged)
        stored[flipped] ^= (uint8_t)(1U << frame.stored_crc % 8);
    MUST(frame_decode(coder, &origin, &frame, stored, decoded, &wrong_byte) ==
         (is_damaged ? FRAME_MENDED : FRAME_SOUND));
    MUST(wrong_byte == flipped && memcmp(stored, encoded, frame.stored_bytes) == 0);
    MUST(memcmp(decoded, plain, size) == 0);
    decode_stream(frame, stored, plain);
    free(decoded);
    free(stored);
}

/* The plain size in 2 bytes, and the stored bytes. */
static void fuzz_stored(const uint8_t *data, size_t size)
{
    if (size < 3)
        return;
    struct pack_frame frame = {.plain_bytes = load_le16(data) % 8192, .stored_bytes = (uint32_t)size - 2};
    uint8_t *stored = copy_of(data + 2, frame.stored_bytes);
    uint8_t *plain = allocate(frame.plain_bytes);
    if (frame.stored_bytes >= HEAD_BYTES && stored[0] == 2) {
        uint32_t stream_bytes = load_le32(stored + AT_STREAM_BYTES);
        if (stream_bytes <= frame.stored_bytes - HEAD_BYTES)
            store_le32(stored + AT_STREAM_CRC, crc32c(0, stored + HEAD_BYTES, stream_bytes));
    }
    frame.stored_crc = crc32c(crc32c_4(origin.seed, frame.place), stored, frame.stored_bytes);
    size_t wrong_byte = 0;
    (void)frame_decode(coder, &origin, &frame, stored, plain, &wrong_byte);
    frame.plain_crc = crc32c(0, plain, frame.plain_bytes);
    int verdict = frame_decode(coder, &origin, &frame, stored, plain, &wrong_byte);
    MUST(verdict == FRAME_BAD || (verdict == FRAME_SOUND && crc32c(0, plain, frame.plain_bytes) == frame.plain_crc));
    decode_stream(frame, stored, NULL);
    free(plain);
    free(stored);
}

/* One byte each for the plain size / 8, the records, the times, the columns and the metadata. Then the sections. */
static void fuzz_sections(const uint8_t *data, size_t size)
{
    enum { COUNTS = 5 };
    if (size < COUNTS || size - COUNTS < (size_t)data[3] + data[4])
        return;
    size_t plain_bytes = (data[0] + (size_t)1) * RECORD_ALIGNMENT;
    struct frame_sections sections = {.record_count = data[1], .times_bytes = data[2], .index = UINT32_MAX - 2};
    if (data[0] % 2 != 0)
        sections.index = 0; /* no run wraps the index around */
    sections.bytes[SECTION_COLUMNS] = data[3];
    sections.bytes[SECTION_METADATA] = data[4];
    sections.bytes[SECTION_STREAM] = (uint32_t)size - COUNTS - data[3] - data[4];
    uint8_t *copies[SECTION_COUNT];
    data += COUNTS;
    for (size_t i = 0; i < SECTION_COUNT; i++) {
        copies[i] = copy_of(data, sections.bytes[i]);
        sections.data[i] = copies[i];
        data += sections.bytes[i];
    }
    uint8_t *plain = allocate(plain_bytes);
    static const int delimiters[] = {'\n', NO_DELIMITER, '\0'};
    const struct record_origin records = {origin.seed, delimiters[origin.framing], origin.first_sequence,
                                          origin.stores_steps};
    if (sections_join(&records, &sections, plain, plain_bytes)) {
        static void *scratch;
        if (!scratch)
            scratch = allocate(sections_scratch_bytes());
        MUST(sections_split(&records, plain, plain_bytes, scratch, &sections)); /* so every record is valid */
        round_trip(plain, plain_bytes);
    }
    free(plain);
    for (size_t i = 0; i < SECTION_COUNT; i++)
        free(copies[i]);
}

/* Plain bytes. A record whose header checksum is even gets the right checksums. */
static void fuzz_plain(const uint8_t *data, size_t size)
{
    uint8_t *plain = copy_of(data, size);
    for (size_t at = 0; at + RECORD_HEADER_BYTES <= size && plain[at] % 2 == 0;) {
        uint8_t *record = plain + at;
        size_t words = record[RECORD_AT_KIND] == RECORD_RUN ? 0 : record_stored_count(record);
        size_t body_bytes = words * 8 + load_le32(record + RECORD_AT_PAYLOAD_BYTES);
        if (body_bytes <= size - at - RECORD_HEADER_BYTES)
            store_le32(record + RECORD_AT_PAYLOAD_CRC, crc32c(0, record + RECORD_HEADER_BYTES, body_bytes));
        store_le32(record, crc32c(origin.seed, record + 4, RECORD_HEADER_BYTES - 4));
        at += record_bytes(body_bytes);
    }
    round_trip(plain, size);
    free(plain);
}

/* The size of the pack in 4 bytes, its summary, and the items of its index. */
static void fuzz_index(const uint8_t *data, size_t size)
{
    enum { FIELDS_BYTES = 20, FRAMES_MAX = 8 };
    if (size < FIELDS_BYTES)
        return;
    struct block_header pack = {
        .block_bytes = load_le32(data),
        .segment_offset = BLOCK_ALIGNMENT,
        .topic_id = 2,
        .pack = {load_le32(data + 4), load_le32(data + 8), load_le32(data + 12), load_le32(data + 16)},
        .name_bytes = 1,
        .name = "t"};
    uint8_t page[BLOCK_ALIGNMENT];
    uint32_t header_bytes = block_header_encode(&pack, page);
    uint32_t count = pack.pack.frame_count;
    if (!block_header_decode(page, header_bytes, &pack) || !block_header_is_pack(&pack) || count > FRAMES_MAX)
        return;
    uint32_t index_bytes = pack_index_bytes(count);
    uint8_t *index = allocate(index_bytes);
    memcpy(index, data + FIELDS_BYTES, min_u64(size - FIELDS_BYTES, (size_t)count * PACK_ITEM_BYTES));
    store_le32(index + index_bytes - 4, crc32c(record_seed(pack.salt), index, index_bytes - 4));
    struct pack_frame frames[FRAMES_MAX];
    if (pack_index_decode(&pack, index, frames)) {
        uint32_t trailer_bytes = pack_trailer_bytes(header_bytes, count);
        for (size_t i = 0; i < count; i++) {
            MUST((uint64_t)frames[i].place + frames[i].plain_bytes <= pack.pack.plain_bytes);
            MUST((uint64_t)frames[i].position + frames[i].stored_bytes + trailer_bytes <= pack.block_bytes);
        }
        uint8_t *trailer = page + sizeof page - trailer_bytes;
        pack_trailer_encode(&pack, frames, trailer);
        MUST(memcmp(trailer, index, index_bytes) == 0 && pack_trailer_decode(page, &pack));
    }
    free(index);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const fuzzers[INPUT_KINDS])(const uint8_t *, size_t) = {[INPUT_STORED] = fuzz_stored,
                                                                          [INPUT_SECTIONS] = fuzz_sections,
                                                                          [INPUT_PLAIN] = fuzz_plain,
                                                                          [INPUT_INDEX] = fuzz_index};
    if (size < 2 || size > FRAME_PLAIN_MAX)
        return 0;
    if (!coder)
        coder = frame_coder_create();
    MUST(coder != NULL);
    origin.framing = (uint8_t)(data[0] / INPUT_KINDS % 3);
    origin.stores_steps = data[0] / INPUT_KINDS / 3 % 2 == 0;
    fuzzers[data[0] % INPUT_KINDS](data + 1, size - 1);
    return 0;
}
