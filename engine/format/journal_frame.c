#include "format/journal_frame.h"

#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "format/record_header.h"

enum {
    AT_CRC = 0,
    AT_BYTES = 4,
    AT_NUMBER = 8,
    AT_SEGMENT_ID = 16,
    AT_JOURNAL_ID = 24,
};

enum {
    AT_OFFSET = 0,
    AT_LENGTH = 8,
    AT_IS_OF_QUEUE = 12,
    AT_FILE_ID = 16,
};

void journal_range_encode(const struct journal_range *range, uint8_t bytes[JOURNAL_RANGE_BYTES])
{
    memset(bytes, 0, JOURNAL_RANGE_BYTES);
    store_le64(bytes + AT_OFFSET, range->offset);
    store_le32(bytes + AT_LENGTH, range->length);
}

void journal_round_range_encode(const struct journal_range *range, uint8_t bytes[JOURNAL_ROUND_RANGE_BYTES])
{
    journal_range_encode(range, bytes);
    store_le32(bytes + AT_IS_OF_QUEUE, range->is_of_queue);
    store_le64(bytes + AT_FILE_ID, range->file_id);
}

bool journal_range_holds_records(const uint8_t *bytes, uint32_t length)
{
    uint64_t at = 0;
    do {
        const uint8_t *record = bytes + at;
        if (length - at < RECORD_HEADER_BYTES || !record_header_plausible(record))
            return false;
        uint64_t words = record[RECORD_AT_KIND] == RECORD_RUN ? 0 : record_stored_count(record);
        uint64_t content = load_le32(record + RECORD_AT_PAYLOAD_BYTES) + words * 8;
        if (content > length - at - RECORD_HEADER_BYTES ||
            load_le32(record + RECORD_AT_PAYLOAD_CRC) != crc32c(0, record + RECORD_HEADER_BYTES, content))
            return false;
        at += record_bytes(content);
    } while (at < length);
    return true;
}

bool journal_range_next(const struct journal_frame *frame, const uint8_t *bytes, uint32_t *at,
                        struct journal_range *range)
{
    const bool is_round = frame->segment_id == JOURNAL_ROUND;
    const uint32_t header_bytes = is_round ? JOURNAL_ROUND_RANGE_BYTES : JOURNAL_RANGE_BYTES;
    if (frame->bytes - *at < header_bytes)
        return false;
    range->offset = load_le64(bytes + *at + AT_OFFSET);
    range->length = load_le32(bytes + *at + AT_LENGTH);
    range->is_of_queue = is_round && load_le32(bytes + *at + AT_IS_OF_QUEUE) != 0;
    range->file_id = is_round ? load_le64(bytes + *at + AT_FILE_ID) : frame->segment_id;
    *at += header_bytes;
    return range->length <= frame->bytes - *at;
}

static uint32_t checksum(const uint8_t *frame, size_t size, const struct journal_identity *journal)
{
    uint8_t identity[16];
    store_le64(identity, journal->log_id);
    store_le64(identity + 8, journal->journal_id);
    return crc32c(crc32c(0, identity, sizeof(identity)), frame + AT_BYTES, size - AT_BYTES);
}

void journal_frame_seal(const struct journal_frame *frame, const struct journal_identity *journal, uint8_t *bytes)
{
    memset(bytes, 0, JOURNAL_FRAME_HEADER_BYTES);
    store_le32(bytes + AT_BYTES, frame->bytes);
    store_le64(bytes + AT_NUMBER, frame->number);
    store_le64(bytes + AT_SEGMENT_ID, frame->segment_id);
    store_le64(bytes + AT_JOURNAL_ID, journal->journal_id);
    store_le32(bytes + AT_CRC, checksum(bytes, frame->bytes, journal));
}

bool journal_frame_decode(const uint8_t *bytes, size_t size, const struct journal_identity *journal,
                          struct journal_frame *frame)
{
    if (size < JOURNAL_FRAME_HEADER_BYTES)
        return false;
    frame->bytes = load_le32(bytes + AT_BYTES);
    frame->number = load_le64(bytes + AT_NUMBER);
    frame->segment_id = load_le64(bytes + AT_SEGMENT_ID);
    return frame->bytes >= JOURNAL_FRAME_HEADER_BYTES && frame->bytes <= size && frame->bytes <= JOURNAL_FRAME_MAX &&
           load_le32(bytes + AT_CRC) == checksum(bytes, frame->bytes, journal);
}

uint64_t journal_frame_journal_id(const uint8_t *bytes)
{
    return load_le64(bytes + AT_JOURNAL_ID);
}

static void flip(uint8_t *bytes, size_t bit)
{
    bytes[bit / 8] ^= (uint8_t)(1u << (bit % 8));
}

/* One bit of the length: then the checksum is of other bytes, and does not tell which. */
static bool mend_length(uint8_t *bytes, size_t size, const struct journal_identity *journal,
                        struct journal_frame *frame)
{
    for (size_t bit = AT_BYTES * 8; bit < (AT_BYTES + 4) * 8; bit++) {
        flip(bytes, bit);
        if (journal_frame_decode(bytes, size, journal, frame))
            return true;
        flip(bytes, bit);
    }
    return false;
}

bool journal_frame_mend(uint8_t *bytes, size_t size, const struct journal_identity *journal,
                        struct journal_frame *frame)
{
    /* A few bits apart, and not other bytes altogether: to look for the bit takes long. */
    if (size < JOURNAL_FRAME_HEADER_BYTES ||
        __builtin_popcountll(journal_frame_journal_id(bytes) ^ journal->journal_id) > 1)
        return false;
    size_t length = load_le32(bytes + AT_BYTES);
    if (length < JOURNAL_FRAME_HEADER_BYTES || length > size || length > JOURNAL_FRAME_MAX)
        return mend_length(bytes, size, journal, frame);
    uint32_t stored = load_le32(bytes + AT_CRC), difference = stored ^ checksum(bytes, length, journal);
    size_t covered = length - AT_BYTES, bit = crc32c_wrong_bit(difference, covered);
    if (bit < covered * 8)
        flip(bytes + AT_BYTES, bit);
    else if (__builtin_popcount(difference) == 1)
        store_le32(bytes + AT_CRC, stored ^ difference);
    else
        return mend_length(bytes, size, journal, frame);
    return journal_frame_decode(bytes, size, journal, frame);
}
