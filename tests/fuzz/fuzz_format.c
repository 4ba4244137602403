/*
 * fuzz_format.c - what decodes the pieces of a log's files, by itself: some thousand times as fast as whole logs. The
 * first byte says which piece, and whether its checksum is put right; the others are the piece. What is taken for valid
 * is within its bounds, and says the same when it is written and read once more.
 */
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "format/acknowledged_record.h"
#include "format/block_header.h"
#include "format/catalog_record.h"
#include "format/cursor_slot.h"
#include "format/file_header.h"
#include "format/journal_frame.h"
#include "format/mark_record.h"
#include "format/record_header.h"
#include "fuzz.h"

#define LOG_ID 7u
#define SLOT 3u
#define BIG_BYTES 4096u /* more than the largest piece but a journal's frame */

/* Over all but the checksum itself, which comes first. */
static void sum(uint8_t *bytes, size_t size, uint64_t seed)
{
    uint8_t first[8];
    store_le64(first, seed);
    store_le32(bytes, crc32c(crc32c(0, first, sizeof(first)), bytes + 4, size - 4));
}

/* A fixed number of bytes of the input, with zeros where it is too short. */
static void fill(uint8_t *piece, size_t wanted, const uint8_t *bytes, size_t size)
{
    memset(piece, 0, wanted);
    memcpy(piece, bytes, min_u64(wanted, size));
}

static void file_headers(uint8_t *bytes, size_t size, bool right)
{
    uint8_t piece[FILE_HEADER_BYTES], again[FILE_HEADER_BYTES];
    struct file_header header;
    fill(piece, sizeof(piece), bytes, size);
    if (right) {
        store_le32(piece + 60, crc32c(0, piece, 60));
    }
    (void)file_header_is_torn(piece);
    for (enum file_kind kind = FILE_CATALOG; kind <= FILE_ACKNOWLEDGED; kind++) {
        if (file_header_decode(piece, kind, &header) == FILE_HEADER_OK) {
            MUST((header.incompatible & ~(FORMAT_KNOWN | FORMAT_ROUNDS)) == 0 && header.kind == kind);
            file_header_encode(&header, again);
            MUST(file_header_decode(again, kind, &header) == FILE_HEADER_OK);
        }
    }
}

static void catalog(uint8_t *bytes, size_t size, bool right)
{
    static struct catalog_record record;
    uint8_t first[CATALOG_RECORD_MAX], second[CATALOG_RECORD_MAX];
    size_t claimed = size >= 8 ? catalog_record_claimed_bytes(bytes) : 0;
    if (right && claimed > 0 && claimed <= size) {
        sum(bytes, claimed, LOG_ID);
    }
    size_t taken = catalog_record_decode(bytes, size, LOG_ID, &record);
    MUST(taken <= size);
    if (taken == 0) {
        return;
    }
    MUST(memchr(record.name, '\0', sizeof(record.name)) != NULL);
    size_t length = catalog_record_encode(&record, LOG_ID, first);
    MUST(catalog_record_decode(first, length, LOG_ID, &record) == length);
    MUST(catalog_record_encode(&record, LOG_ID, second) == length && memcmp(first, second, length) == 0);
}

static void cursors(uint8_t *bytes, size_t size, bool right)
{
    uint8_t piece[CURSOR_SLOT_BYTES];
    struct cursor_slot slot, again;
    fill(piece, sizeof(piece), bytes, size);
    for (unsigned i = 0; right && i < 2; i++) {
        uint8_t *copy = piece + i * CURSOR_COPY_BYTES, place[16];
        store_le64(place, LOG_ID);
        store_le64(place + 8, SLOT);
        store_le32(copy, crc32c(crc32c(0, place, sizeof(place)), copy + 4, CURSOR_COPY_BYTES - 4));
    }
    cursor_slot_decode(piece, LOG_ID, SLOT, &slot);
    MUST(slot.claim_count <= 2);
    if (slot.state != CURSOR_SLOT_VALID) {
        return;
    }
    cursor_slot_encode(&slot.record, LOG_ID, SLOT, piece);
    cursor_slot_decode(piece, LOG_ID, SLOT, &again);
    MUST(again.state == CURSOR_SLOT_VALID && !again.torn && again.record.sequence == slot.record.sequence);
    /* One wrong bit anywhere loses nothing: it is put right. */
    size_t bit = (size >= 2 ? load_le16(bytes + size - 2) : 0u) % (CURSOR_SLOT_BYTES * 8);
    piece[bit / 8] ^= (uint8_t)(1u << bit % 8);
    cursor_slot_decode(piece, LOG_ID, SLOT, &again);
    MUST(again.state == CURSOR_SLOT_MENDED && again.record.sequence == slot.record.sequence);
}

static void block_headers(uint8_t *bytes, size_t size, bool right)
{
    static struct block_header header;
    uint8_t first[BLOCK_HEADER_MAX], second[BLOCK_HEADER_MAX];
    if (right && size >= BLOCK_HEADER_FIXED && load_le16(bytes + 8) >= 8 && load_le16(bytes + 8) <= size) {
        store_le32(bytes + 4, crc32c(0, bytes + 8, load_le16(bytes + 8) - 8u));
    }
    if (!block_header_decode(bytes, size, &header)) {
        return;
    }
    MUST(header.name_bytes <= BLOCK_NAME_MAX && strlen(header.name) == header.name_bytes);
    uint32_t length = block_header_encode(&header, first);
    MUST(length <= size && block_header_decode(first, length, &header));
    MUST(block_header_encode(&header, second) == length && memcmp(first, second, length) == 0);
}

static void marks(uint8_t *bytes, size_t size, bool right)
{
    struct mark_topic topic;
    struct mark_block block;
    if (size < MARK_TOPIC_BYTES) {
        return;
    }
    uint64_t total = MARK_TOPIC_BYTES + (uint64_t)load_le32(bytes + 4) * MARK_BLOCK_BYTES;
    if (right && total <= size) {
        sum(bytes, total, LOG_ID);
    }
    if (!mark_topic_decode(bytes, size, LOG_ID, &topic)) {
        return;
    }
    MUST(total <= size && topic.first_sequence <= topic.end_sequence && topic.first_offset <= topic.end_offset);
    for (uint32_t i = 0; i < topic.block_count; i++) {
        uint8_t *at = bytes + MARK_TOPIC_BYTES + (size_t)i * MARK_BLOCK_BYTES, again[MARK_BLOCK_BYTES];
        if (mark_block_decode(at, &block)) {
            mark_block_encode(&block, again);
            MUST(memcmp(at, again, sizeof(again)) == 0);
        }
    }
    mark_topic_encode(&topic, LOG_ID, bytes);
    MUST(mark_topic_decode(bytes, size, LOG_ID, &topic));
}

static void mark_ends(uint8_t *bytes, size_t size, bool right)
{
    uint8_t piece[MARK_SUMMARY_BYTES];
    struct mark_summary summary;
    struct mark_segment segment;
    struct mark_state state;
    fill(piece, sizeof(piece), bytes, size);
    if (right) {
        sum(piece, MARK_SUMMARY_BYTES, LOG_ID);
    }
    if (mark_summary_decode(piece, LOG_ID, &summary)) {
        MUST(summary.topic_count <= summary.body_bytes / MARK_TOPIC_BYTES);
        MUST(summary.block_count <= summary.body_bytes / MARK_BLOCK_BYTES);
        MUST(summary.segment_count <= summary.body_bytes / MARK_SEGMENT_BYTES);
    }
    if (right) {
        sum(piece, MARK_SEGMENT_BYTES, LOG_ID);
    }
    if (mark_segment_decode(piece, LOG_ID, &segment)) {
        mark_segment_encode(&segment, LOG_ID, piece);
        MUST(mark_segment_decode(piece, LOG_ID, &segment));
    }
    if (right) {
        sum(piece, MARK_STATE_BYTES, LOG_ID);
    }
    if (mark_state_decode(piece, LOG_ID, &state)) {
        mark_state_encode(&state, LOG_ID, piece);
        MUST(mark_state_decode(piece, LOG_ID, &state));
    }
}

static void journal(uint8_t *bytes, size_t size, bool right)
{
    const struct journal_identity identity = {.log_id = LOG_ID, .journal_id = SLOT};
    struct journal_frame frame = {0};
    struct journal_range range;
    if (right && size >= JOURNAL_FRAME_HEADER_BYTES && load_le32(bytes + 4) >= JOURNAL_FRAME_HEADER_BYTES &&
        load_le32(bytes + 4) <= size) {
        uint8_t seed[16];
        store_le64(seed, identity.log_id);
        store_le64(seed + 8, identity.journal_id);
        store_le32(bytes, crc32c(crc32c(0, seed, sizeof(seed)), bytes + 4, load_le32(bytes + 4) - 4));
    }
    if (!journal_frame_decode(bytes, size, &identity, &frame)) {
        return;
    }
    uint8_t last = 0;
    for (uint32_t at = JOURNAL_FRAME_HEADER_BYTES; journal_range_next(&frame, bytes, &at, &range); at += range.length) {
        last ^= range.length > 0 ? bytes[at + range.length - 1] : 0; /* a sanitizer sees a range that ends outside */
    }
    bytes[0] ^= last;
}

static void records(uint8_t *bytes, size_t size, bool right)
{
    uint8_t piece[RECORD_HEADER_BYTES], again[RECORD_HEADER_BYTES];
    struct record_header header;
    uint32_t seed = record_seed(LOG_ID);
    fill(piece, sizeof(piece), bytes, size);
    if (right) {
        store_le32(piece, crc32c(seed, piece + 4, RECORD_HEADER_BYTES - 4));
    }
    if (!record_header_decode(piece, seed, &header)) {
        return;
    }
    MUST(header.payload_bytes <= RECORD_PAYLOAD_MAX && record_total_bytes(&header) >= RECORD_HEADER_BYTES);
    MUST(record_header_encode(&header, seed, again) == header.header_crc && memcmp(piece, again, sizeof(again)) == 0);
}

static void acknowledged(uint8_t *bytes, size_t size, bool right)
{
    uint8_t piece[ACKNOWLEDGED_RECORD_BYTES];
    struct acknowledged_record record;
    fill(piece, sizeof(piece), bytes, size);
    if (right) {
        sum(piece, sizeof(piece), LOG_ID);
    }
    if (acknowledged_record_decode(piece, LOG_ID, &record)) {
        MUST(record.first < record.end);
        acknowledged_record_encode(&record, LOG_ID, piece);
        MUST(acknowledged_record_decode(piece, LOG_ID, &record));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const pieces[])(uint8_t * bytes, size_t size, bool right) = {
        file_headers, catalog, cursors, block_headers, marks, mark_ends, journal, records, acknowledged};
    if (size < 2 || size > BIG_BYTES) {
        return 0;
    }
    uint8_t *bytes = malloc(size - 1); /* of that size, so that a sanitizer sees a step too far */
    MUST(bytes);
    memcpy(bytes, data + 1, size - 1);
    pieces[(data[0] & 0x7f) % (sizeof(pieces) / sizeof(pieces[0]))](bytes, size - 1, (data[0] & 0x80) == 0);
    free(bytes);
    return 0;
}
