#include "format/record_run.h"

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/checksum_wide.h"
#include "format/metadata.h"
#include "format/record_header.h"

/* So that each build of a loop has its own checksum inside it. */
#define FLAT __attribute__((flatten))

typedef uint32_t checked_copy(uint32_t crc, void *to, const void *data, size_t size);

static uint32_t copy_portably(uint32_t crc, void *to, const void *data, size_t size)
{
    return crc32c_copy(crc, to, data, size);
}

/* As metadata_store(), and returns the checksum. It does not read back what it has written, which would stall. */
static inline uint32_t store_extension(struct walrus_slice metadata, uint8_t *extension)
{
    const uint8_t *bytes = metadata.data;
    size_t first = (metadata.length - 1) % 8 + 1; /* bytes of the first word; zeros precede them */
    uint64_t word = metadata.length >= 8 ? load_le64(bytes) << 8 * (8 - first) : 0;
    for (size_t i = 0; metadata.length < 8 && i < first; i++)
        word = word >> 8 | (uint64_t)bytes[i] << 56;
    store_le64(extension, word);
    uint32_t crc = crc32c_4(crc32c_4(0, (uint32_t)word), (uint32_t)(word >> 32));
    if (metadata.length - first == 8) { /* as for a logged time, which each line of a backlog has */
        word = load_le64(bytes + first);
        store_le64(extension + 8, word);
        return crc32c_4(crc32c_4(crc, (uint32_t)word), (uint32_t)(word >> 32));
    }
    return crc32c_copy(crc, extension + 8, bytes + first, metadata.length - first);
}

/*
 * `metadata` is a constant NULL where there is none. All is in locals: to the compiler, each byte that is stored might
 * change what a pointer leads to.
 */
static inline size_t encode(struct record_run *run, struct record_run_batch *batch, const struct walrus_slice *entries,
                            const struct walrus_slice *metadata, size_t count, uint8_t *to, uint64_t room,
                            checked_copy *copy)
{
    struct record_run next = *run;
    struct record_run_batch all = *batch;
    uint8_t *at = to;
    for (const struct walrus_slice *end = entries + count; entries < end; entries++) {
        const struct walrus_slice entry = *entries;
        const struct walrus_slice own = metadata ? *metadata++ : NO_METADATA;
        size_t extension = metadata_extension_bytes(own);
        uint64_t total = record_bytes(extension + entry.length);
        if (entry.length > all.length_max || total > room)
            break;
        store_le64(at + total - RECORD_ALIGNMENT, 0); /* the padding, before what may lie over it */
        uint32_t crc = extension > 0 ? store_extension(own, at + RECORD_HEADER_BYTES) : 0;
        struct record_header header = {
            .payload_crc = copy(crc, at + RECORD_HEADER_BYTES + extension, entry.data, entry.length),
            .payload_bytes = (uint32_t)entry.length,
            .index = (uint32_t)next.index,
            .stream_offset = (uint32_t)next.stream_offset,
            .kind = RECORD_ENTRY,
            .flags = all.flags | (extension > 0 ? RECORD_HAS_METADATA : 0),
            .extension_words = (uint16_t)(extension / 8),
            .durable_lag = record_lag_encode(all.first_sequence + next.index, all.durable_sequence),
            .time_ns = all.time_ns,
        };
        all.headers_crc = crc32c_4(all.headers_crc, record_header_encode(&header, next.seed, at));
        next.index++;
        next.stream_offset += entry.length + next.delimiter_bytes;
        at += total;
        room -= total;
    }
    run->index = next.index;
    run->stream_offset = next.stream_offset;
    batch->headers_crc = all.headers_crc;
    return (size_t)(at - to);
}

/* `extended` is a constant. Without it the loop ends at an entry with an extension, and is the faster for it. */
static inline size_t decode(struct record_run *run, const uint8_t *from, size_t size, uint64_t count, uint8_t delimiter,
                            uint8_t *to, size_t room, checked_copy *copy, bool extended)
{
    struct record_run next = *run;
    const uint64_t end_index = next.index + count;
    const uint8_t *at = from;
    while (next.index < end_index && room > 0 && size >= RECORD_HEADER_BYTES) {
        struct record_header header;
        if (!(extended ? at[RECORD_AT_KIND] == RECORD_ENTRY : record_header_is_plain_entry(at)) ||
            !record_header_decode(at, next.seed, &header) || header.index != next.index ||
            header.stream_offset != next.stream_offset)
            break;
        size_t extension = extended ? record_extension_bytes(&header) : 0;
        uint64_t total = record_bytes(extension + header.payload_bytes);
        size_t shown = (size_t)header.payload_bytes + next.delimiter_bytes;
        if (total > size || shown > room)
            break;
        uint32_t crc = extension > 0 ? crc32c(0, at + RECORD_HEADER_BYTES, extension) : 0;
        if (copy(crc, to, at + RECORD_HEADER_BYTES + extension, header.payload_bytes) != header.payload_crc)
            break;
        if (next.delimiter_bytes > 0)
            to[header.payload_bytes] = delimiter;
        next.index++;
        next.stream_offset += shown;
        to += shown;
        room -= shown;
        at += total;
        size -= total;
    }
    run->index = next.index;
    run->stream_offset = next.stream_offset;
    return (size_t)(at - from);
}

#ifdef CHECKSUM_HAS_FOLD_STEPS
BY_64 FLAT static size_t encode_by_64(struct record_run *run, struct record_run_batch *batch,
                                      const struct walrus_slice *entries, size_t count, uint8_t *to, uint64_t room)
{
    if (batch->metadata)
        return encode(run, batch, entries, batch->metadata, count, to, room, crc32c_copy_by_64);
    return encode(run, batch, entries, NULL, count, to, room, crc32c_copy_by_64);
}

BY_64 FLAT static size_t decode_by_64(struct record_run *run, const uint8_t *from, size_t size, uint64_t count,
                                      uint8_t delimiter, uint8_t *to, size_t room)
{
    return decode(run, from, size, count, delimiter, to, room, crc32c_copy_by_64, false);
}
#endif

/* These two are functions of their own, because a flat function may not call one for another processor. */
FLAT static size_t encode_portably(struct record_run *run, struct record_run_batch *batch,
                                   const struct walrus_slice *entries, size_t count, uint8_t *to, uint64_t room)
{
    if (batch->metadata)
        return encode(run, batch, entries, batch->metadata, count, to, room, copy_portably);
    return encode(run, batch, entries, NULL, count, to, room, copy_portably);
}

FLAT static size_t decode_portably(struct record_run *run, const uint8_t *from, size_t size, uint64_t count,
                                   uint8_t delimiter, uint8_t *to, size_t room, bool extended)
{
    if (extended)
        return decode(run, from, size, count, delimiter, to, room, copy_portably, true);
    return decode(run, from, size, count, delimiter, to, room, copy_portably, false);
}

size_t record_run_encode(struct record_run *run, struct record_run_batch *batch, const struct walrus_slice *entries,
                         size_t count, uint8_t *to, uint64_t room)
{
#ifdef CHECKSUM_HAS_FOLD_STEPS
    if (!run->portable && works_by_64())
        return encode_by_64(run, batch, entries, count, to, room);
#endif
    return encode_portably(run, batch, entries, count, to, room);
}

static size_t decode_plain(struct record_run *run, const uint8_t *from, size_t size, uint64_t count, uint8_t delimiter,
                           uint8_t *to, size_t room)
{
#ifdef CHECKSUM_HAS_FOLD_STEPS
    if (!run->portable && works_by_64())
        return decode_by_64(run, from, size, count, delimiter, to, room);
#endif
    return decode_portably(run, from, size, count, delimiter, to, room, false);
}

size_t record_run_decode(struct record_run *run, const uint8_t *from, size_t size, uint64_t count, uint8_t delimiter,
                         uint8_t *to, size_t room)
{
    const struct record_run first = *run;
    size_t taken = decode_plain(run, from, size, count, delimiter, to, room);
    if (size - taken < RECORD_HEADER_BYTES || from[taken + RECORD_AT_KIND] != RECORD_ENTRY ||
        record_header_is_plain_entry(from + taken))
        return taken;
    size_t shown = (size_t)(run->stream_offset - first.stream_offset);
    return taken + decode_portably(run, from + taken, size - taken, count - (run->index - first.index), delimiter,
                                   to + shown, room - shown, true);
}
