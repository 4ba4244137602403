#include "store/read/long_entry.h"

#include <errno.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "store/block/frame_cache.h"

#define PIECE_BYTES (8U << 10)

/* The record's checksum covers its *body*, which is the extension and then the payload. */
struct piece_sums {
    uint64_t body_bytes;
    uint32_t before[]; /* the checksum of the body before each piece, and then of all of it */
};

static uint64_t body_bytes(const struct long_entry *entry)
{
    return (uint64_t)record_extension_bytes(entry->header) + entry->header->payload_bytes;
}

static int fill_buffer(const struct long_entry *entry, uint64_t from, size_t size)
{
    struct io_file *file = block_file(entry->block);
    uint64_t offset = entry->block->segment_offset + entry->place + RECORD_HEADER_BYTES + from;
    return entry->may_wait ? io_read_padded(file, entry->buffer, size, offset)
                           : io_read_cached(file, entry->buffer, size, offset);
}

/* Returns as long_entry_read(). */
static int compute_sums(const struct long_entry *entry, struct piece_sums *sums)
{
    uint32_t *sum = sums->before;
    sums->body_bytes = body_bytes(entry);
    *sum = 0;
    for (uint64_t from = 0; from < sums->body_bytes; from += entry->buffer_bytes) {
        size_t size = min_u64(entry->buffer_bytes, sums->body_bytes - from);
        int rc = fill_buffer(entry, from, size);
        if (rc < 0)
            return rc;
        for (size_t at = 0; at < size; at += PIECE_BYTES, sum++)
            sum[1] = crc32c(sum[0], entry->buffer + at, min_u64(PIECE_BYTES, size - at));
    }
    return *sum == entry->header->payload_crc;
}

/* Returns as long_entry_read(). With 1, *part has a struct piece_sums and a reference. */
static int find_sums(const struct long_entry *entry, struct cached_part **part)
{
    const struct block *block = entry->block;
    const struct frame_key key = {block->segment->id, block->segment_offset + entry->place,
                                  block->seed ^ entry->header->payload_crc, FRAME_KEY_PIECES};
    *part = frame_cache_find(entry->cache, &key);
    if (*part) {
        /* The places of two packs can overlap, so a key may be another entry's, however unlikely that is. */
        const struct piece_sums *sums = cached_part_bytes(*part);
        if (sums->body_bytes == body_bytes(entry))
            return 1;
        frame_cache_release(entry->cache, *part);
    }
    if (!entry->may_wait)
        return -EAGAIN;
    size_t count = (round_up(body_bytes(entry), PIECE_BYTES) / PIECE_BYTES) + 1;
    *part = frame_cache_allocate(entry->cache, sizeof(struct piece_sums) + (count * sizeof(uint32_t)));
    if (!*part)
        return -ENOMEM;
    int rc = compute_sums(entry, cached_part_bytes(*part));
    if (rc > 0)
        frame_cache_add(entry->cache, &key, *part);
    else
        frame_cache_release(entry->cache, *part);
    return rc;
}

/* Copies [from, end) of the body. Returns as long_entry_read(). */
static int copy_verified(const struct long_entry *entry, const struct piece_sums *sums, uint64_t from, uint64_t end,
                         uint8_t *out)
{
    while (from < end) {
        uint64_t first = from / PIECE_BYTES * PIECE_BYTES;
        uint64_t until = min_u64(round_up(end, PIECE_BYTES), first + entry->buffer_bytes);
        size_t size = min_u64(until, sums->body_bytes) - first;
        int rc = fill_buffer(entry, first, size);
        if (rc < 0)
            return rc;
        if (crc32c(sums->before[first / PIECE_BYTES], entry->buffer, size) != sums->before[until / PIECE_BYTES])
            return 0;
        size_t wanted = min_u64(until, end) - from;
        memcpy(out, entry->buffer + (from - first), wanted);
        out += wanted;
        from += wanted;
    }
    return 1;
}

int long_entry_read(const struct long_entry *entry, uint64_t skip, uint8_t *out, size_t size)
{
    struct cached_part *part = NULL;
    int rc = find_sums(entry, &part);
    if (rc <= 0)
        return rc;
    uint64_t from = record_extension_bytes(entry->header) + skip;
    rc = copy_verified(entry, cached_part_bytes(part), from, from + size, out);
    frame_cache_release(entry->cache, part);
    return rc;
}
