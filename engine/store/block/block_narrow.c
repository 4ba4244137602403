#include "store/block/block_narrow.h"

#include "base/bytes.h"
#include "store/block/pack_view.h"

#define LINEAR_BYTES (16u << 10) /* so much is walked rather than narrowed */
#define PROBE_BYTES (64u << 10)  /* as far as a probe looks for a record */
#define PROBE_READ_BYTES (8u << 10)

bool block_is_behind(const struct block *block, const struct record_header *header, const struct block_target *target)
{
    switch (target->key) {
    case BLOCK_BY_OFFSET:
        return block->first_offset + header->stream_offset > target->value;
    case BLOCK_BY_TIME:
        /* A durable mark has the time of a close, which says nothing of the entries. */
        return header->kind != RECORD_DURABLE_MARK && header->time_ns >= target->value;
    default:
        return block->first_sequence + header->index > target->value;
    }
}

/* Whether both can be records of one block. */
static bool fits(const struct block_scan *scan, const struct record_header *from, uint64_t from_place,
                 const struct record_header *header, uint64_t place)
{
    const struct expected_record expected = {from_place, from->index, from->stream_offset};
    return record_fits(scan, &expected, place, header);
}

/* The first valid entry that begins in [place, end). 1: found; 0: none; 2: perhaps a large one, whose payload is too
 * much to verify here; below 0: negated errno. */
static int probe(struct block_scan *scan, uint64_t place, uint64_t end, uint64_t *found, struct record_header *header)
{
    for (place = round_up(place, RECORD_ALIGNMENT); place < end; place += RECORD_ALIGNMENT) {
        int rc = block_scan_header(scan, place, header);
        if (rc > 0 && header->payload_bytes > PROBE_BYTES)
            return 2;
        if (rc > 0)
            rc = block_scan_payload(scan, place, header);
        if (rc < 0)
            return rc;
        if (rc > 0 && header->kind == RECORD_ENTRY) {
            *found = place;
            return 1;
        }
    }
    return 0;
}

/* Moves both bounds to the frame that has the target, so that the search decodes no other. */
static int narrow_to_frame(const struct block *block, const struct block_target *target, uint64_t *low, uint64_t *high)
{
    struct cached_part *part;
    const struct pack_contents *contents;
    int rc = pack_view_contents(block->pack, &part, &contents);
    if (rc < 0)
        return rc;
    for (uint32_t i = 0; i < contents->frame_count && contents->frames[i].place < *high; i++) {
        const struct pack_frame *frame = &contents->frames[i];
        const struct record_header first = {.kind = RECORD_ENTRY,
                                            .index = frame->index,
                                            .stream_offset = frame->stream_offset,
                                            .time_ns = frame->time_ns};
        if (!frame->starts_entry || frame->place <= *low)
            continue;
        if (block_is_behind(block, &first, target))
            *high = frame->place;
        else
            *low = frame->place;
    }
    frame_cache_release(block->pack->cache, part);
    return 0;
}

int block_narrow(struct block_scan *scan, const struct block *block, const struct block_target *target, uint64_t end,
                 uint64_t *place)
{
    struct record_header low_header, header;
    uint64_t low = *place, high = end, found, walk_until = 0;
    int rc = block->pack ? narrow_to_frame(block, target, &low, &high) : 0;
    if (rc < 0)
        return rc;
    size_t read_bytes = scan->read_bytes;
    scan->read_bytes = PROBE_READ_BYTES;
    rc = high > low + LINEAR_BYTES ? block_scan_header(scan, low, &low_header) : 0;
    while (rc > 0 && high > low + LINEAR_BYTES) {
        uint64_t middle = low + (high - low) / 2;
        uint64_t limit = min_u64(high, middle + PROBE_BYTES);
        /* After a large entry, the next ones are probably large too, and a probe would search one of them in vain. */
        const uint64_t low_bytes = record_total_bytes(&low_header);
        bool is_walking = low < walk_until || low + low_bytes > middle || low_bytes > PROBE_BYTES;
        rc = is_walking ? 2 : probe(scan, middle, limit, &found, &header);
        if (rc < 0)
            break;
        if (rc == 1 && fits(scan, &low_header, low, &header, found)) {
            if (block_is_behind(block, &header, target)) {
                high = middle;
            } else {
                low = found;
                low_header = header;
            }
            continue;
        }
        if (rc == 0 && limit == high) {
            high = middle;
            rc = 1;
            continue;
        }
        /* The middle is in a large entry. A step hardly moves it, so the next probes would be in vain too. */
        if (!is_walking)
            walk_until = low + PROBE_BYTES;
        /* One step: to the entry that follows the lowest one, if it stands where it should. */
        found = low + record_total_bytes(&low_header);
        do
            rc = found < high ? block_scan_header(scan, found, &header) : 0;
        while (rc > 0 && header.kind != RECORD_ENTRY && (found += record_total_bytes(&header)));
        if (rc <= 0 || block_is_behind(block, &header, target))
            break;
        low = found;
        low_header = header;
    }
    scan->read_bytes = read_bytes;
    *place = low;
    return rc < 0 ? rc : 0;
}
