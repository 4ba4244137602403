#include "fuzz_sums.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "format/block_header.h"
#include "format/catalog_record.h"
#include "format/cursor_slot.h"
#include "format/file_header.h"
#include "format/journal_frame.h"
#include "format/mark_record.h"
#include "format/record_header.h"
#include "fuzz.h"

static uint32_t seeded(uint64_t seed, const uint8_t *bytes, size_t size)
{
    uint8_t first[8];
    store_le64(first, seed);
    return crc32c(crc32c(0, first, sizeof(first)), bytes, size);
}

static void sum_catalog(uint8_t *bytes, size_t size, uint64_t log_id)
{
    for (size_t at = FILE_HEADER_BYTES; at + CATALOG_RECORD_HEADER + 16 <= size;) {
        uint32_t body = load_le32(bytes + at + 4);
        if (body < 16 || body > CATALOG_BODY_MAX || body > size - at - CATALOG_RECORD_HEADER) {
            at += 8;
            continue;
        }
        store_le32(bytes + at, seeded(log_id, bytes + at + 4, CATALOG_RECORD_HEADER + body - 4));
        at += round_up(CATALOG_RECORD_HEADER + body, 8);
    }
}

static void sum_cursors(uint8_t *bytes, size_t size, uint64_t log_id)
{
    for (uint64_t slot = 0; cursor_slot_place(slot + 1) <= size; slot++) {
        for (unsigned i = 0; i < 2; i++) {
            uint8_t *copy = bytes + cursor_slot_place(slot) + (size_t)i * CURSOR_COPY_BYTES;
            uint8_t place[8];
            store_le64(place, slot);
            if (bytes_are_zero(copy, CURSOR_COPY_BYTES)) {
                continue;
            }
            uint32_t crc = seeded(log_id, place, sizeof(place));
            store_le32(copy, crc32c(crc, copy + 4, CURSOR_COPY_BYTES - 4));
        }
    }
}

static void sum_mark(uint8_t *bytes, size_t size, uint64_t log_id)
{
    if (size < MARK_BODY_PLACE) {
        return;
    }
    uint8_t *summary = bytes + MARK_SUMMARY_PLACE;
    uint64_t topics = load_le64(summary + 24), at = MARK_BODY_PLACE;
    for (uint64_t i = 0; i < topics && at + MARK_TOPIC_BYTES <= size; i++) {
        uint64_t length = MARK_TOPIC_BYTES + (uint64_t)load_le32(bytes + at + 4) * MARK_BLOCK_BYTES;
        if (length > size - at) {
            break;
        }
        store_le32(bytes + at, seeded(log_id, bytes + at + 4, (size_t)length - 4));
        at += length;
    }
    for (; at + MARK_SEGMENT_BYTES <= size; at += MARK_SEGMENT_BYTES) {
        store_le32(bytes + at, seeded(log_id, bytes + at + 4, MARK_SEGMENT_BYTES - 4));
    }
    store_le32(summary + 4, crc32c(0, bytes + MARK_BODY_PLACE, size - MARK_BODY_PLACE));
    store_le32(summary, seeded(log_id, summary + 4, MARK_SUMMARY_BYTES - 4));
    uint8_t *state = bytes + MARK_STATE_PLACE;
    store_le32(state, seeded(log_id, state + 4, MARK_STATE_BYTES - 4));
}

static void sum_records(uint8_t *block, uint64_t size, uint8_t which)
{
    uint64_t at = load_le16(block + 8);
    uint32_t seed = record_seed(load_le64(block + BLOCK_HEADER_SALT));
    while (at + RECORD_HEADER_BYTES <= size) {
        uint8_t *record = block + at;
        uint64_t length = load_le32(record + 8) + (record[RECORD_AT_KIND] == RECORD_RUN ? 0 : (uint64_t)record[23] * 8);
        if (!record_header_plausible(record) || length > size - at - RECORD_HEADER_BYTES) {
            break;
        }
        if (which & FUZZ_SUMS_PAYLOADS) {
            store_le32(record + 4, crc32c(0, record + RECORD_HEADER_BYTES, (size_t)length));
        }
        if (which & FUZZ_SUMS_RECORDS) {
            store_le32(record, crc32c(seed, record + 4, RECORD_HEADER_BYTES - 4));
        }
        at += record_bytes(length);
    }
}

static void sum_segment(uint8_t *bytes, size_t size, uint8_t which)
{
    for (size_t at = SEGMENT_FIRST_BLOCK; at + BLOCK_HEADER_FIXED <= size;) {
        uint8_t *block = bytes + at;
        uint16_t header_bytes = load_le16(block + 8);
        uint64_t block_bytes = load_le64(block + 16);
        bool is_block =
            memcmp(block, "WBLK", 4) == 0 && header_bytes >= BLOCK_HEADER_FIXED && header_bytes <= size - at;
        if (is_block && (which & FUZZ_SUMS_BLOCKS)) {
            store_le32(block + 4, crc32c(0, block + 8, header_bytes - 8u));
        }
        if (is_block) {
            sum_records(block, min_u64(block_bytes, size - at), which);
        }
        bool steps = is_block && block_bytes >= BLOCK_ALIGNMENT && block_bytes % BLOCK_ALIGNMENT == 0 &&
                     block_bytes <= size - at;
        at += steps ? (size_t)block_bytes : BLOCK_ALIGNMENT;
    }
}

static void sum_journal(uint8_t *bytes, size_t size)
{
    for (size_t at = JOURNAL_FIRST_FRAME; at + JOURNAL_FRAME_HEADER_BYTES <= size; at += JOURNAL_FRAME_ALIGNMENT) {
        uint32_t length = load_le32(bytes + at + 4);
        if (length >= JOURNAL_FRAME_HEADER_BYTES && length <= size - at) {
            uint32_t identity = crc32c(0, bytes + 24, 16); /* log id and journal id, as the file header has them */
            store_le32(bytes + at, crc32c(identity, bytes + at + 4, length - 4));
        }
    }
}

static void sum_file(struct io *io, const char *name, uint8_t which, uint64_t log_id)
{
    struct io_file *file = NULL;
    uint64_t size = 0;
    if (io->ops->open(io, name, 0, &file) < 0) {
        return;
    }
    (void)file->ops->size(file, &size);
    uint8_t *bytes = malloc(size + FILE_HEADER_BYTES);
    MUST(bytes && io_read_padded(file, bytes, size, 0) == 0);
    if (size >= FILE_HEADER_BYTES && (which & FUZZ_SUMS_HEADERS)) {
        store_le32(bytes + 60, crc32c(0, bytes, 60));
    }
    if (strcmp(name, "catalog") == 0 && (which & FUZZ_SUMS_CATALOG)) {
        sum_catalog(bytes, size, log_id);
    } else if (strcmp(name, "cursors") == 0 && (which & FUZZ_SUMS_CURSORS)) {
        sum_cursors(bytes, size, log_id);
    } else if (strcmp(name, "mark") == 0 && (which & FUZZ_SUMS_MARK)) {
        sum_mark(bytes, size, log_id);
    } else if (strcmp(name, "journal") == 0 && (which & FUZZ_SUMS_JOURNAL)) {
        sum_journal(bytes, size);
    } else if (strncmp(name, "segment-", 8) == 0) {
        sum_segment(bytes, size, which);
    }
    (void)io_full_write_bytes(file, bytes, size, 0);
    free(bytes);
    file->ops->close(file);
}

void fuzz_put_sums_right(struct memory_disk *disk, uint8_t but)
{
    static const char *const names[] = {"catalog", "cursors", "mark", "journal", "segment-0000000000000001"};
    struct io *io = memory_disk_open(disk);
    struct io_file *file = NULL;
    uint8_t header[FILE_HEADER_BYTES] = {0};
    if (io->ops->open(io, "catalog", IO_READ_ONLY, &file) == 0) {
        (void)io_read_padded(file, header, sizeof(header), 0);
        file->ops->close(file);
    }
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        sum_file(io, names[i], (uint8_t)~but, load_le64(header + 24));
    }
    io->ops->destroy(io);
}
