#include "store/read/block_walk.h"

#include <errno.h>

#include "base/bytes.h"
#include "store/state/log_state.h"

#define PACK_READ_BYTES (16u << 10) /* a longer read would more often decode the next frame for nothing */

int block_walk_begin(struct block_walk *walk, struct walrus_topic *topic, struct block *block)
{
    size_t capacity;
    *walk = (struct block_walk){.topic = topic, .block = block, .expected = {.place = block->first_place}};
    walk->window.bytes = log_take_buffer(topic->log, SCAN_WINDOW_BYTES, &capacity);
    if (!walk->window.bytes)
        return -ENOMEM;
    block_scan_init(&walk->scan, block_file(block), block->segment_offset, block->bytes, block->seed, &walk->window);
    if (block->pack)
        walk->scan.read_bytes = PACK_READ_BYTES;
    walk->scan.delimiter_bytes = topic->delimiter_bytes;
    walk->scan.features = topic->log->catalog.features;
    return 0;
}

void block_walk_end(struct block_walk *walk)
{
    log_give_buffer(walk->topic->log, walk->window.bytes);
}

int block_walk_from(struct block_walk *walk, uint64_t place)
{
    struct record_header header;
    if (place == walk->expected.place)
        return 0;
    int rc = block_scan_header(&walk->scan, place, &header);
    if (rc <= 0)
        return rc;
    walk->expected = (struct expected_record){place, header.index, header.stream_offset};
    walk->shortened = true;
    return 0;
}

int block_walk_near(struct block_walk *walk, const struct block_target *target, uint64_t end)
{
    uint64_t place = walk->expected.place;
    if (walk->topic->gaps.count > 0)
        return 0;
    int rc = block_narrow(&walk->scan, walk->block, target, end, &place);
    return rc < 0 ? rc : block_walk_from(walk, place);
}

/* Whether what is expected stands where it should. *least_index: else the search for the next record begins there. */
static int stands(struct block_walk *walk, struct record_header *header, uint32_t *least_index)
{
    uint64_t sequence = walk->block->first_sequence + walk->expected.index;
    const struct gap_list *gaps = &walk->topic->gaps;
    const struct entry_gap *gap = gaps->count > 0 ? gaps_at(gaps, sequence) : NULL;
    *least_index = walk->expected.index;
    if (gap && gap->next_sequence > sequence) {
        /* A header that holds may stand in the wrong place there, and what it covers is not to be stepped over. */
        *least_index = (uint32_t)min_u64(gap->next_sequence - walk->block->first_sequence, UINT32_MAX);
        return 0;
    }
    int rc = block_scan_header(&walk->scan, walk->expected.place, header);
    if (rc > 0 && header->index != walk->expected.index)
        return 0;
    return rc > 0 && gap ? block_scan_payload(&walk->scan, walk->expected.place, header) : rc;
}

int block_walk_next(struct block_walk *walk, uint64_t *place, struct record_header *header)
{
    uint32_t least_index;
    *place = walk->expected.place;
    int rc = stands(walk, header, &least_index);
    if (rc == 0 && walk->shortened) {
        /* Where something is broken only the way from the beginning tells what belongs behind it. */
        uint32_t from = walk->expected.index;
        walk->expected = (struct expected_record){.place = walk->block->first_place};
        walk->shortened = false;
        do
            rc = block_walk_next(walk, place, header);
        while (rc > 0 && header->index < from);
        return rc;
    }
    if (rc == 0)
        rc = block_scan_search_behind(&walk->scan, &walk->expected, least_index, place, header);
    if (rc > 0)
        walk->expected = block_scan_behind(&walk->scan, *place, header);
    return rc;
}
