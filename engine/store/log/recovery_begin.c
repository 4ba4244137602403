/*
 * recovery_begin.c - where a topic begins, which of its blocks count, and where the walk to its end has to begin.
 *
 * What was trimmed does not count, and may be there still, in part. What the clean mark knows need not be walked.
 */
#include "store/log/recovery_walk.h"
#include "store/topic/topic_faults.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "store/files/must.h"

/* ---- which blocks count ---- */

static int by_index(const void *a, const void *b)
{
    const struct found_block *x = a, *y = b;
    return (x->index > y->index) - (x->index < y->index);
}

static int living_first(const void *a, const void *b)
{
    const struct found_block *x = a, *y = b;
    bool x_aside = x->superseded || x->trimmed, y_aside = y->superseded || y->trimmed;
    return x_aside != y_aside ? x_aside - y_aside : by_index(a, b);
}

/*
 * Puts the blocks in order. One that begins at or behind the start of a later one was given up: what failed into it was
 * never acknowledged. One whose next begins at or before the first retained entry was to be cleared. Such blocks come
 * last, and node->block_count leaves them out.
 */
static void set_dead_blocks_aside(struct found_node *node)
{
    uint64_t least = UINT64_MAX;
    size_t aside = 0;
    if (node->block_count == 0)
        return;
    qsort(node->blocks, node->block_count, sizeof(*node->blocks), by_index);
    for (size_t i = node->block_count; i-- > 0;) {
        struct found_block *block = &node->blocks[i];
        block->superseded = block->first_sequence >= least;
        block->trimmed = !block->superseded && least <= node->begin.sequence;
        least = block->superseded ? least : block->first_sequence;
        aside += block->superseded || block->trimmed;
    }
    if (aside > 0)
        qsort(node->blocks, node->block_count, sizeof(*node->blocks), living_first);
    node->block_count -= aside;
    node->aside_count += aside;
}

/* Of what the clean mark names only what is there counts. */
static enum walrus_code drop_cleared_blocks(struct walk *walk, struct walrus_error *error)
{
    struct found_node *node = walk->node;
    size_t kept = 0;
    for (size_t i = 0; i < node->block_count; i++) {
        const struct found_block *block = &node->blocks[i];
        int failed = 0;
        bool unsure = block->marked && !block->lost;
        if (!unsure || recovery_look_at_block(walk->recovery, block, &failed) != BLOCK_GONE) {
            node->blocks[kept++] = *block;
        } else if (failed == 0) {
            MUST(block->segment->live_blocks > 0);
            block->segment->live_blocks--;
            /* A cut may have kept the rest of it. Without memory to note that, it stays until the file goes. */
            if (block->is_pack)
                (void)recovery_note_remains(walk->recovery, block->segment, block->segment_offset,
                                            block->segment_offset + block->disk_bytes);
        } else {
            walk->at.block = i;
            return walk_read_error(walk, failed, error);
        }
    }
    node->block_count = kept;
    return WALRUS_OK;
}

/* Blocks whose file is gone leave the list. What was retained in them is damage; so is what was cut off. */
static void drop_lost_blocks(struct walk *walk)
{
    struct found_node *node = walk->node;
    size_t living = node->block_count, all = living + node->aside_count, kept = 0;
    for (size_t i = 0; i < all; i++) {
        if (!node->blocks[i].lost) {
            walk->damages += i < living && node->blocks[i].cut_off;
            node->blocks[kept++] = node->blocks[i];
        } else if (i >= living) {
            node->aside_count--;
        } else {
            node->block_count--;
            walk->damages += i + 1 < living || node->marked->record.end_sequence > node->begin.sequence;
        }
    }
}

static size_t first_to_walk(const struct walk *walk)
{
    size_t i = walk->node->block_count - 1;
    while (i > 0 && walk_block(walk, i)->first_sequence > walk->newest_durable)
        i--;
    return i;
}

/* ---- where the topic begins ---- */

/* What the cursor file says about where the topic begins, or the clean mark, if that is all there is. */
static void find_begin(const struct recovery *recovery, struct found_node *node)
{
    const struct found_cursor *head = recovery_cursor_of(node, CURSOR_GROUP_RETAINED);
    const struct mark_topic *mark = node->marked ? &node->marked->record : NULL;
    bool is_stored = head || (mark && recovery->mark.clean);
    node->begin = (struct topic_begin){.lost = node->trimmed && !is_stored};
    if (head) {
        node->begin.sequence = head->record.sequence;
        node->begin.offset = head->record.offset;
    }
    if (mark && mark->first_sequence > node->begin.sequence) {
        node->begin.sequence = mark->first_sequence;
        node->begin.offset = mark->first_offset;
    }
}

/* Whether it may in truth begin later than the cursor file says. */
static bool begin_is_unsure(const struct found_node *node)
{
    const struct found_cursor *head = recovery_cursor_of(node, CURSOR_GROUP_RETAINED);
    return node->begin.lost || (head && head->torn);
}

/*
 * What the clean mark names may have been trimmed and cleared since, though nothing else says so: where the cursor file
 * does not tell for sure where the topic begins, and where all that the mark knows of was trimmed (the block behind it,
 * by which one would see that, may be lost).
 */
static bool may_have_been_cleared(const struct recovery *recovery, const struct found_node *node)
{
    if (!node->marked || recovery->mark.clean)
        return false;
    return begin_is_unsure(node) || node->begin.sequence >= node->marked->record.end_sequence;
}

/* The topic was trimmed, and nothing says any more how far: it begins with what there is. */
static void meet_lost_begin(struct walk *walk)
{
    struct found_node *node = walk->node;
    walk->damages++;
    recovery_note(walk->recovery, &walk->recovery->log->findings.damages,
                  "'%s': its first sequence is lost; trimmed entries may reappear", walk->topic->name);
    if (node->block_count > 0 && walk_block(walk, 0)->first_sequence > node->begin.sequence) {
        node->begin.sequence = walk_block(walk, 0)->first_sequence;
        node->begin.offset = walk_block(walk, 0)->first_offset;
    }
}

/*
 * The topic's first retained entries are in no block. If nothing says that they were durable, a power cut took the
 * first block's header: the topic is the prefix before them, which is empty. Else they are missing, and the rest is
 * kept. Where a copy of the head is not valid, a later head may have been in it: then all before that was durable.
 */
static enum walrus_code meet_missing_start(struct walk *walk, bool *empty, struct walrus_error *error)
{
    const struct topic_begin *begin = &walk->node->begin;
    const struct found_cursor *head = recovery_cursor_of(walk->node, CURSOR_GROUP_RETAINED);
    walk_enter_block(walk, 0);
    int rc = walk->horizon > begin->sequence ? 0 : walk_learn_horizon(walk);
    if (rc < 0)
        return walk_read_error(walk, rc, error);
    *empty = walk->horizon <= begin->sequence && !(head && head->torn);
    if (*empty) {
        walk->at = (struct record_place){.sequence = begin->sequence, .offset = begin->offset};
        return WALRUS_OK;
    }
    walk->damages++;
    (void)topic_learn_damage(walk->topic, begin->sequence);
    recovery_note(walk->recovery, &walk->recovery->log->findings.damages,
                  "'%s': the blocks of entries %" PRIu64 " to %" PRIu64 " are missing", walk->topic->name,
                  begin->sequence, walk_block(walk, 0)->first_sequence - 1);
    return WALRUS_OK;
}

/*
 * Where the clean mark has the topic's end, everything before is known, and no batch is half there: the walk goes on
 * from that place. False: the block is gone, or the blocks contradict the mark.
 */
static bool begin_at_mark(struct walk *walk)
{
    const struct mark_topic *mark = &walk->node->marked->record;
    for (size_t i = walk->node->block_count; i-- > 0;) {
        const struct found_block *block = walk_block(walk, i);
        if (block->index != mark->end_block_index || mark->end_sequence < block->first_sequence)
            continue;
        if (mark->end_place < block->first_place || mark->end_place > block->bytes)
            continue;
        if (i + 1 < walk->node->block_count && mark->end_sequence > walk_block(walk, i + 1)->first_sequence)
            continue;
        walk_enter_block(walk, i);
        walk->at.place = mark->end_place;
        walk->at.sequence = mark->end_sequence;
        walk->at.offset = mark->end_offset;
        walk->last_ns = mark->end_ns;
        return true;
    }
    return false;
}

/* Whether the first retained entries are in no block, and that is not on record. */
static bool starts_late(const struct walk *walk)
{
    uint64_t begin = walk->node->begin.sequence, offset;
    (void)gaps_pass(&walk->node->gaps, &begin, &offset);
    return walk_block(walk, 0)->first_sequence > begin;
}

enum walrus_code walk_find_begin(struct walk *walk, struct walrus_error *error)
{
    struct found_node *node = walk->node;
    node->marked = recovery_marked_topic(walk->recovery, node->id);
    find_begin(walk->recovery, node);
    if (may_have_been_cleared(walk->recovery, node)) {
        enum walrus_code code = drop_cleared_blocks(walk, error);
        if (code != WALRUS_OK)
            return code;
    }
    set_dead_blocks_aside(node);
    if (node->begin.lost)
        meet_lost_begin(walk);
    drop_lost_blocks(walk);
    return WALRUS_OK;
}

/* What is known to have been durable before any record is looked at. */
static void begin_horizon(struct walk *walk)
{
    const struct found_node *node = walk->node;
    const struct gap_list *gaps = &node->gaps;
    const struct marked_topic *marked = node->marked;
    /* What was trimmed was durable, and what a repair gave up was there. */
    walk->horizon = node->begin.sequence;
    if (gaps->count > 0)
        walk->horizon = max_u64(walk->horizon, gaps->items[gaps->count - 1].next_sequence);
    walk->newest_durable = max_u64(walk_block(walk, node->block_count - 1)->durable_sequence, node->begin.sequence);
    if (marked) {
        walk->horizon = max_u64(walk->horizon, marked->record.end_sequence);
        if (!marked->record.damaged)
            walk->newest_durable = max_u64(walk->newest_durable, marked->record.end_sequence);
    }
    uint64_t packed_end = recovery_packed_end(node).sequence;
    walk->horizon = max_u64(walk->horizon, packed_end);
    walk->newest_durable = max_u64(walk->newest_durable, packed_end);
    walk->sure = walk->horizon;
    /* A cursor never passes what is durable. */
    const struct found_cursor *farthest = recovery_farthest_cursor(node);
    walk->horizon = max_u64(walk->horizon, max_u64(node->proven_end, farthest ? farthest->record.sequence : 0));
}

enum walrus_code walk_begin(struct walk *walk, bool *done, bool *empty, struct walrus_error *error)
{
    const struct marked_topic *marked = walk->node->marked;
    *empty = false;
    begin_horizon(walk);
    /* Damage is told at each open: one looks for it as if there were no mark. */
    bool known = marked && !marked->record.damaged;
    if (known && walk->recovery->mark.clean && begin_at_mark(walk)) {
        walk->node->end.from_mark = *done = true;
        return WALRUS_OK;
    }
    if (starts_late(walk)) {
        enum walrus_code code = meet_missing_start(walk, empty, error);
        *done = *empty;
        if (code != WALRUS_OK || *done)
            return code;
    }
    if (known && begin_at_mark(walk))
        return WALRUS_OK;
    size_t first = first_to_walk(walk);
    /* A check does not begin at the mark, but must meet every part of a batch that an open meets from there. */
    while (marked && first > 0 && walk_block(walk, first)->index > marked->record.end_block_index)
        first--;
    walk->node->end.first_walked = first - min_u64(first, walk->node->extra_blocks);
    walk_enter_block(walk, walk->node->end.first_walked);
    return WALRUS_OK;
}
