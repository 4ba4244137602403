#include "network/cluster/raft_log/raft_segment.h"

#include "service/base/crc.h"
#include "network/cluster/machine/chunk.h"

#define SECTOR_BYTES 512U
#define ENTRY_HEADER_BYTES 16U
#define BATCH_HEAD_BYTES 16U /* two checksums and the number of entries */
#define ENTRY_COMMAND 1U

size_t raft_segment_bytes(size_t entries, size_t data_bytes)
{
    return sizeof(uint64_t) + BATCH_HEAD_BYTES + entries * ENTRY_HEADER_BYTES + data_bytes;
}

uint32_t raft_segment_sum(const uint8_t *bytes, size_t size)
{
    return ~crc32_sum(~0U, bytes, size);
}

/* The size of the batch at `at` if its header is valid, or else 0. */
static size_t claimed_bytes(const struct buffer *file, size_t at)
{
    size_t left = file->length - at;
    uint64_t count = left >= BATCH_HEAD_BYTES ? wire_load64(file->bytes + at + 8) : 0;
    if (count == 0 || count > (left - BATCH_HEAD_BYTES) / ENTRY_HEADER_BYTES)
        return 0;
    size_t size = BATCH_HEAD_BYTES + count * ENTRY_HEADER_BYTES;
    /* The type of the first entry rules out most other bytes before any checksum. */
    if (wire_load32(file->bytes + at + BATCH_HEAD_BYTES + 8) - 1 > 2 ||
        wire_load32(file->bytes + at) != raft_segment_sum(file->bytes + at + 8, size - 8))
        return 0;
    for (uint64_t i = 0; i < count; i++)
        size += wire_load32(file->bytes + at + BATCH_HEAD_BYTES + i * ENTRY_HEADER_BYTES + 12);
    return size;
}

static bool take_batch(const struct buffer *file, struct segment_prefix *prefix)
{
    const uint8_t *batch = file->bytes + prefix->bytes;
    size_t size = claimed_bytes(file, prefix->bytes);
    if (size == 0 || size > file->length - prefix->bytes)
        return false;
    uint64_t count = wire_load64(batch + 8);
    size_t headers = BATCH_HEAD_BYTES + count * ENTRY_HEADER_BYTES;
    if (wire_load32(batch + 4) != raft_segment_sum(batch + headers, size - headers))
        return false;
    prefix->bytes += size;
    prefix->entries += count;
    prefix->last_term = wire_load64(batch + headers - ENTRY_HEADER_BYTES);
    return true;
}

/* `entry` has the stamp 0 if it is no chunk. */
static void note_entry(const struct segment_place *place, struct landmark entry, struct segment_prefix *prefix)
{
    for (size_t i = 0; place->landmarks != NULL && i < LANDMARKS; i++) {
        const struct landmark *landmark = &place->landmarks[i];
        prefix->confirms |= landmark->index == entry.index && landmark->stamp_ns == entry.stamp_ns;
        prefix->refutes |= landmark->index == entry.index && landmark->stamp_ns != entry.stamp_ns;
    }
    if (entry.stamp_ns == 0)
        return;
    if (prefix->first_stamp_ns == 0)
        prefix->first_stamp_ns = entry.stamp_ns;
    if (prefix->first_chunk.index == 0 && entry.index > place->snapshot_index)
        prefix->first_chunk = entry;
    prefix->last_chunk = entry;
}

/* For the batch that take_batch() has just added. */
static void note_batch(const struct segment_place *place, const uint8_t *batch, struct segment_prefix *prefix)
{
    uint64_t count = wire_load64(batch + 8);
    const uint8_t *header = batch + BATCH_HEAD_BYTES;
    const uint8_t *data = header + count * ENTRY_HEADER_BYTES;
    if (prefix->entries == count)
        prefix->first_term = wire_load64(header);
    for (uint64_t i = prefix->entries - count; i < prefix->entries; i++, header += ENTRY_HEADER_BYTES) {
        struct chunk chunk;
        uint32_t size = wire_load32(header + 12);
        bool is_chunk = header[8] == ENTRY_COMMAND && chunk_decode(data, size, &chunk);
        prefix->is_replaced |=
            prefix->first_index + i == place->snapshot_index && wire_load64(header) != place->snapshot_term;
        note_entry(place, (struct landmark){prefix->first_index + i, is_chunk ? chunk.time_ns : 0}, prefix);
        data += size;
    }
}

struct segment_prefix raft_segment_read(const struct buffer *file, const struct segment_place *place)
{
    struct segment_prefix prefix = {.bytes = file->length >= 8 && wire_load64(file->bytes) == RAFT_DISK_FORMAT ? 8 : 0,
                                    .first_index = place->first_index};
    for (size_t at = prefix.bytes; at > 0 && take_batch(file, &prefix); at = prefix.bytes)
        note_batch(place, file->bytes + at, &prefix);
    return prefix;
}

bool raft_segment_is_zero(const struct buffer *file, size_t from, size_t to)
{
    to = to < file->length ? to : file->length;
    return from >= to ||
           (file->bytes[from] == 0 && memcmp(file->bytes + from, file->bytes + from + 1, to - from - 1) == 0);
}

bool raft_segment_is_torn(const struct buffer *file, size_t at)
{
    size_t size = at > 0 ? claimed_bytes(file, at) : 0;
    size_t end = at + (size > 0 ? size : SECTOR_BYTES);
    bool lacks_sector = end > file->length;
    for (size_t from = at, to = 0; from < end && !lacks_sector; from = to) {
        to = from / SECTOR_BYTES * SECTOR_BYTES + SECTOR_BYTES;
        lacks_sector = raft_segment_is_zero(file, from, to);
    }
    /* A sound batch further on shows that the write had ended, so its entries may have been acknowledged. */
    for (size_t next = at + 8; lacks_sector && next < file->length; next += 8) {
        if (take_batch(file, &(struct segment_prefix){.bytes = next}))
            return false;
    }
    return lacks_sector;
}
