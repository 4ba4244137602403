/*
 * repair_gaps.c - which entries of a topic are gone: all between where it begins and where it goes on that no valid
 * record has. Where it begins and ends is decided by recovery's walk.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/error.h"
#include "store/check/repair.h"
#include "store/files/sabotage.h"

struct gap_walk {
    struct repair *repair;
    struct found_node *node;
    struct block_scan scan;
    char file[SEGMENT_NAME_BYTES];
    const struct found_block *block;
    struct block_map map; /* of that block */
    uint64_t sequence; /* of the entry that is expected */
    uint64_t offset;
    uint64_t lost_part_offset; /* behind the last entry before node->lost_part_end that the walk has met */
    bool done;                 /* what follows does not count any more */
};

/* What is missing stood at these bytes of the block, if `bytes` is not 0. */
static void plan_gap(struct gap_walk *walk, uint64_t place, uint64_t bytes, uint64_t next_sequence,
                     uint64_t next_offset, const char *why)
{
    struct found_node *node = walk->node;
    struct entry_gap gap = {walk->sequence, walk->offset, next_sequence, max_u64(next_offset, walk->offset)};
    if (SABOTAGED(repair_greedy) && gap.next_sequence > gap.first_sequence)
        gap.next_sequence++;
    if (gap.first_sequence < node->begin.sequence && gap.next_sequence > node->begin.sequence) {
        gap.first_sequence = node->begin.sequence;
        gap.first_offset = min_u64(node->begin.offset, gap.next_offset); /* recovery ignores a negative length */
    }
    const struct entry_gap *known = gaps_at(&node->gaps, gap.first_sequence);
    bool trimmed = walk->block && gap.next_sequence <= node->begin.sequence && gap.next_sequence > gap.first_sequence;
    /* A gap that only another topic's batch told of was recorded without its length, which the walk may now know. */
    bool covered = known && (known->next_sequence > gap.next_sequence ||
                             (known->next_sequence == gap.next_sequence && known->next_offset >= gap.next_offset));
    if (trimmed || covered)
        return;
    struct repair_step *step = repair_plan(walk->repair, WALRUS_REPAIR_ENTRIES_GONE, walk->file);
    if (!step)
        return;
    if (walk->block) {
        struct file_extent extent = block_map_extent(&walk->map, place, bytes);
        step->shown.file_offset = extent.offset;
        step->shown.file_bytes = extent.bytes;
    }
    step->shown.first_sequence = gap.first_sequence;
    step->shown.next_sequence = gap.next_sequence;
    repair_set_topic(walk->repair, step, node->record.name);
    if (gap.next_sequence > gap.first_sequence)
        repair_note(step, "entries %" PRIu64 " to %" PRIu64 ": %s", gap.first_sequence, gap.next_sequence - 1, why);
    else
        repair_note(step, "a mark before entry %" PRIu64 ": %s", gap.next_sequence, why);
    repair_add_record(walk->repair,
                      &(struct catalog_record){.type = CATALOG_ENTRIES_GONE, .node_id = node->id, .gap = gap});
}

/*
 * Something is broken in the batch without a mark that the topic ends before. Where it is certain that bytes were
 * changed there, and not lost, each open tells of it; but nothing tells that the batch ever counted, and so its entries
 * are not gone. What is cleared looks like what a power cut left.
 */
static void plan_clear(struct gap_walk *walk, uint64_t place)
{
    static const uint8_t zeros[RECORD_HEADER_BYTES];
    struct repair_step *step = repair_plan(walk->repair, WALRUS_REPAIR_TAIL_CLEARED, walk->file);
    walk->done = true;
    if (!step)
        return;
    step->shown.file_offset = walk->block->segment_offset + place;
    step->shown.file_bytes = sizeof(zeros);
    repair_set_topic(walk->repair, step, walk->node->record.name);
    repair_set_bytes(walk->repair, step, step->shown.file_offset, zeros, sizeof(zeros));
    repair_note(step, "damaged record in an uncommitted batch: cleared");
}

/* Whether the place belongs to a batch that does not count, before which the topic ends. */
static bool is_behind_end(const struct gap_walk *walk, size_t i, uint64_t place)
{
    const struct topic_end *end = &walk->node->end;
    return end->batch_uncommitted && (i > end->at.block || (i == end->at.block && place >= end->at.place));
}

static bool is_last(const struct gap_walk *walk, size_t i)
{
    return i >= walk->node->end.walked.block;
}

/*
 * The record at `place` does not hold. 1: the next one that does stands at *place; 0: none does in this block that
 * counts; below 0: negated errno.
 */
static int step_over(struct gap_walk *walk, size_t i, uint64_t limit, uint64_t *place)
{
    struct record_header header;
    const struct found_block *block = walk->block;
    const struct found_node *node = walk->node;
    uint64_t from = *place, next = 0;
    uint32_t least = (uint32_t)(walk->sequence - block->first_sequence);
    const struct entry_gap *known = gaps_at(&node->gaps, walk->sequence);
    if (known)
        least = (uint32_t)min_u64(known->next_sequence - block->first_sequence, UINT32_MAX);
    if (is_last(walk, i) && from >= node->end.walked.place)
        return 0;
    const struct expected_record expected = {from, (uint32_t)(walk->sequence - block->first_sequence),
                                             walk->offset - block->first_offset};
    int found = block_scan_search_behind(&walk->scan, &expected, least, &next, &header);
    if (found < 0)
        return found;
    if (found > 0 && block->first_sequence + header.index > limit)
        found = 0;
    if (!found && limit == UINT64_MAX) {
        plan_gap(walk, from, node->end.walked.place - from, walk->sequence, walk->offset, "the last record is damaged");
        return 0;
    }
    uint64_t sequence = found > 0 ? block->first_sequence + header.index : limit;
    uint64_t offset = found > 0 ? block->first_offset + header.stream_offset : block[1].first_offset;
    plan_gap(walk, from, (found > 0 ? next : block->bytes) - from, sequence, offset, "damaged");
    walk->sequence = sequence;
    walk->offset = offset;
    *place = next;
    return found;
}

/*
 * No valid record stands at this place of a pack. 1: a frame is bad, and *place is after it; 0: the pack's records end
 * here; below 0: negated errno.
 */
static int step_over_frames(struct gap_walk *walk, uint64_t *place)
{
    const struct found_block *block = walk->block;
    const struct expected_record expected = {*place, (uint32_t)(walk->sequence - block->first_sequence),
                                             walk->offset - block->first_offset};
    struct record_header header;
    uint64_t next = 0;
    int rc = block_scan_is_zero(&walk->scan, *place);
    if (rc != 0)
        return rc < 0 ? rc : 0;
    int found = block_scan_search_behind(&walk->scan, &expected, expected.index, &next, &header);
    if (found < 0)
        return found;
    next = found ? next : block->bytes;
    uint64_t sequence = found ? block->first_sequence + header.index : max_u64(block->end_sequence, walk->sequence);
    uint64_t offset = found ? block->first_offset + header.stream_offset : block->end_offset;
    if (!pack_is_spent(walk->node, block))
        plan_gap(walk, *place, next - *place, sequence, offset, "in a damaged part of a pack");
    walk->sequence = sequence;
    walk->offset = offset;
    *place = next;
    return 1;
}

static int walk_block(struct gap_walk *walk, size_t i)
{
    const struct found_node *node = walk->node;
    const struct found_block *block = &node->blocks[i];
    uint64_t limit = is_last(walk, i) ? UINT64_MAX : block[1].first_sequence;
    uint64_t place = block->first_place;
    struct record_header header;
    walk->block = block;
    segment_name(block->segment->id, walk->file);
    block_map_free(&walk->map);
    int loaded = block_map_load(&walk->map, block, walk->repair->inspection->log->log_id);
    if (loaded < 0)
        return loaded;
    if (block->first_sequence > walk->sequence)
        plan_gap(walk, 0, 0, block->first_sequence, block->first_offset, "their block is lost");
    walk->sequence = block->first_sequence;
    walk->offset = block->first_offset;
    recovery_scan(&walk->repair->inspection->recovery, &walk->scan, block);
    for (;;) {
        int rc = block_scan_header(&walk->scan, place, &header);
        if (rc > 0)
            rc = block_scan_payload(&walk->scan, place, &header);
        if (rc < 0)
            return rc;
        if (rc > 0 && block->first_sequence + header.index != walk->sequence)
            rc = 0;
        int stepped = rc == 0 && block->is_pack ? step_over_frames(walk, &place) : 0;
        if (stepped < 0)
            return stepped;
        if (stepped)
            continue;
        if (rc > 0 && header.kind == RECORD_ENTRY && walk->sequence >= limit)
            rc = 0;
        if (rc == 0 && walk->sequence >= limit) {
            /* An empty block between them may be lost. */
            if (block[1].previous_index != block->index)
                plan_gap(walk, place, 0, limit, block[1].first_offset, "the following block is lost");
            return 0;
        }
        if (is_last(walk, i) && walk->sequence >= node->end.walked.sequence && place >= node->end.walked.place) {
            /* What proves it may go with the clean mark. */
            if (node->end.batch_unmarked)
                plan_gap(walk, place, 0, walk->sequence, walk->offset, "the last batch is kept without it");
            return 0;
        }
        if (rc == 0 && !block->is_pack && is_behind_end(walk, i, place) && walk->sequence >= node->horizon) {
            plan_clear(walk, place);
            return 0;
        }
        if (rc == 0) {
            rc = step_over(walk, i, limit, &place);
            if (rc <= 0)
                return rc;
            continue;
        }
        if (header.kind == RECORD_ENTRY) {
            walk->sequence += record_entry_count(&header);
            /* As in an open and a check, the record's own offset decides which records can follow it. */
            walk->offset =
                block->first_offset + header.stream_offset + header.payload_bytes + node->topic->delimiter_bytes;
            if (walk->sequence <= node->lost_part_end)
                walk->lost_part_offset = walk->offset;
        }
        place += record_total_bytes(&header);
    }
}

/* What says that there was more than what the walk has come to. */
static void plan_lost_end(struct gap_walk *walk)
{
    const struct found_node *node = walk->node;
    const struct found_cursor *farthest = recovery_farthest_cursor(node);
    struct walrus_position end = recovery_end(node);
    struct walrus_position packed = recovery_packed_end(node);
    if (packed.sequence > end.sequence && walk->sequence >= packed.sequence)
        end = packed; /* step_over_frames() has given up the end of the last pack */
    walk->sequence = end.sequence;
    walk->offset = end.offset;
    uint64_t to = end.sequence, to_offset = end.offset;
    const char *why = "";
    if (node->gaps.count > 0 && node->gaps.items[node->gaps.count - 1].next_sequence > to) {
        to = node->gaps.items[node->gaps.count - 1].next_sequence;
        to_offset = node->gaps.items[node->gaps.count - 1].next_offset;
        why = "missing, and later entries are gone too";
    }
    if (packed.sequence > to) {
        to = packed.sequence;
        to_offset = max_u64(to_offset, packed.offset);
        why = "missing, although a pack had them";
    }
    if (farthest && farthest->record.sequence > to) {
        to = farthest->record.sequence;
        why = "missing, although a cursor has passed them";
    }
    if (node->marked && node->marked->record.end_sequence > to) {
        to = node->marked->record.end_sequence;
        to_offset = max_u64(to_offset, node->marked->record.end_offset);
        why = "missing, although the clean mark says they were durable";
    }
    if (node->lost_part_end > to) {
        to = node->lost_part_end;
        to_offset = max_u64(to_offset, walk->lost_part_offset);
        why = "they are missing from batches that other topics have";
    }
    if (to > end.sequence)
        plan_gap(walk, 0, 0, to, max_u64(to_offset, recovery_passed_offset(node)), why);
}

static enum walrus_code plan_for(struct repair *repair, struct found_node *node, struct walrus_error *error)
{
    struct gap_walk walk = {
        .repair = repair, .node = node, .sequence = node->begin.sequence, .offset = node->begin.offset};
    int rc = 0;
    bool has_blocks = node->topic && !node->end.empty;
    for (size_t i = 0; rc == 0 && !walk.done && has_blocks && i <= node->end.walked.block; i++)
        rc = walk_block(&walk, i);
    block_map_free(&walk.map);
    if (rc < 0)
        return error_system(error, rc, "read %s", walk.file);
    walk.block = NULL;
    snprintf(walk.file, sizeof(walk.file), "%s", CATALOG_NAME);
    plan_lost_end(&walk);
    return WALRUS_OK;
}

enum walrus_code repair_plan_gaps(struct repair *repair, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (struct found_node *node = repair->inspection->recovery.nodes.first; node; node = node->next) {
        /* A topic of which nothing is left was not walked, but other topics' batches may still tell of its entries. */
        if (code == WALRUS_OK && (node->topic || node->lost_part_end > 0) && !node->deleted)
            code = plan_for(repair, node, error);
    }
    return code;
}
