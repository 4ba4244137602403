/*
 * recovery_packs.c - what a crash leaves of the switch from a plain block to its pack (pack/pack_round.h).
 *
 * Blocks and packs of one topic with the same index and salt are twins, and only one of them counts. The others are
 * freed once the open has made that one durable, unless it is damaged and a repair may need them. The remains of packs
 * that were never finished are freed too.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/error.h"
#include "store/block/pack_view.h"
#include "store/files/filled_holes.h"
#include "store/files/must.h"
#include "store/files/sabotage.h"
#include "store/log/recovery.h"

struct found_view {
    struct pack_view view;
    struct found_view *next;
};

/* Whether a repair may need a twin that does not count. */
struct twin_need {
    const struct found_node *node; /* NULL: no */
    uint64_t end_sequence;         /* the need ends when the topic is trimmed up to here */
};

bool recovery_add_view(struct recovery *recovery, struct found_block *block)
{
    struct found_view *made = malloc(sizeof(*made));
    if (!made)
        return false;
    const struct pack_place place = {.file = block->segment->file,
                                     .log_id = recovery->log->log_id,
                                     .segment_id = block->segment->id,
                                     .segment_offset = block->segment_offset,
                                     .disk_bytes = block->disk_bytes,
                                     .plain_bytes = block->bytes,
                                     .seed = block->seed};
    pack_view_init(&made->view, &recovery->log->frames, &place);
    made->next = recovery->packs.views;
    recovery->packs.views = made;
    block->view = &made->view.file;
    return true;
}

void recovery_free_packs(struct recovery *recovery)
{
    while (recovery->packs.views) {
        struct found_view *view = recovery->packs.views;
        recovery->packs.views = view->next;
        free(view);
    }
    free(recovery->packs.twins);
    free(recovery->packs.needs);
    free(recovery->packs.remains);
    free(recovery->replayed.items);
}

/* ---- twins ---- */

/* A higher rank wins. A pack that only its trailer shows may never have been finished. */
static int rank_of(const struct found_block *block)
{
    if (block->lost)
        return 0;
    if (block->lacks_header)
        return 1;
    return block->is_pack ? 3 : 2;
}

static int compare(uint64_t x, uint64_t y)
{
    return (x > y) - (x < y);
}

/* Twins become neighbours, with the best one first. The place only makes the order the same at every open. */
static int best_twin_first(const void *a, const void *b)
{
    const struct found_block *x = a;
    const struct found_block *y = b;
    if (x->index != y->index)
        return compare(x->index, y->index);
    if (x->seed != y->seed)
        return compare(x->seed, y->seed);
    if (rank_of(x) != rank_of(y))
        return rank_of(y) - rank_of(x);
    if (x->end_sequence != y->end_sequence)
        return compare(y->end_sequence, x->end_sequence);
    if (x->segment != y->segment)
        return compare(y->segment->id, x->segment->id);
    return compare(y->segment_offset, x->segment_offset);
}

/* The sequence after the valid entries with which the block begins. 0 or a negated errno. */
static int find_valid_end(struct recovery *recovery, const struct found_block *block, uint64_t *end)
{
    struct block_scan scan;
    struct record_header header;
    struct expected_record next = {.place = block->first_place};
    int rc;
    recovery_scan(recovery, &scan, block);
    while ((rc = block_scan_header(&scan, next.place, &header)) > 0 && header.index == next.index &&
           (rc = block_scan_payload(&scan, next.place, &header)) > 0)
        next = block_scan_behind(&scan, next.place, &header);
    *end = block->first_sequence + next.index;
    return rc < 0 ? rc : 0;
}

/* 1: the block has all its entries; 0: it lacks some; below 0: negated errno. */
static int is_whole(struct recovery *recovery, const struct found_block *block, uint64_t end_sequence)
{
    uint64_t end;
    if (block->lost)
        return 0;
    if (block->is_pack)
        return pack_view_is_whole((struct pack_view *)block->view);
    int rc = block->marked ? recovery_block_is_there(recovery, block) : 1;
    if (rc <= 0)
        return rc;
    rc = find_valid_end(recovery, block, &end);
    return rc < 0 ? rc : end >= end_sequence;
}

/* 1: another twin still has its header, and may serve instead of the best one; 0: none; below 0: negated errno. */
static int has_rival(struct recovery *recovery, const struct found_block *twins, size_t count)
{
    int rc = 0;
    for (size_t i = 1; rc == 0 && i < count; i++) {
        if (!twins[i].lost)
            rc = twins[i].marked ? recovery_block_is_there(recovery, &twins[i]) : 1;
    }
    return rc;
}

/* Where the twins' entries end. The mark does not say that of a pack. `next` is the block after them, or NULL. */
static uint64_t end_of_twins(const struct recovery *recovery, const struct found_node *node,
                             const struct found_block *twins, size_t count, const struct found_block *next)
{
    const struct marked_topic *marked = recovery_marked_topic(recovery, node->id);
    uint64_t end = 0;
    for (size_t i = 0; i < count; i++)
        end = max_u64(end, twins[i].end_sequence);
    if (end != 0)
        return end;
    if (next)
        return next->first_sequence;
    return marked ? marked->record.end_sequence : UINT64_MAX;
}

/* The plain block counts, unless it was freed. Then the pack was finished, and has lost its header since. */
static int choose_plain_twin(struct recovery *recovery, const struct found_block *twins)
{
    int failed;
    if (!twins[0].marked || twins[0].lost)
        return 0;
    enum block_state state = recovery_look_at_block(recovery, &twins[0], &failed);
    if (failed < 0)
        return failed;
    return state == BLOCK_GONE && !twins[1].lost ? 1 : 0;
}

/* Whether a repair has given up entries in that range. It has then taken from the twins what it could. */
static bool was_repaired(const struct found_node *node, uint64_t first_sequence, uint64_t end_sequence)
{
    const struct entry_gap *later = gaps_behind(&node->gaps, first_sequence);
    return gaps_at(&node->gaps, first_sequence) || (later && later->first_sequence <= end_sequence);
}

/* As is_whole(), but a block that cannot be read counts as damaged. */
static int is_usable(struct recovery *recovery, const struct found_block *block, uint64_t end_sequence)
{
    int rc = is_whole(recovery, block, end_sequence);
    return rc == -EIO ? 0 : rc;
}

/* A plain block is never given up for an unfinished pack, because it may have taken more entries since. */
static int choose_beside_plain(struct recovery *recovery, const struct found_block *twins, uint64_t end_sequence,
                               bool *lacks_entries)
{
    int chosen = choose_plain_twin(recovery, twins);
    if (chosen < 0)
        return chosen;
    int rc = is_usable(recovery, &twins[chosen], end_sequence);
    if (rc < 0)
        return rc;
    *lacks_entries = rc == 0;
    return chosen;
}

/*
 * Returns the number of the twin that counts, or a negated errno. That is the best one, unless it is damaged and
 * another is whole. *lacks_entries: the chosen twin is not whole, and another one may have what it lacks.
 */
static int choose_twin(struct recovery *recovery, const struct found_block *twins, size_t count, uint64_t end_sequence,
                       bool *lacks_entries)
{
    if (!twins[0].is_pack)
        return choose_beside_plain(recovery, twins, end_sequence, lacks_entries);
    int rc = has_rival(recovery, twins, count);
    if (rc <= 0)
        return rc; /* without a rival, the best twin need not be read */
    for (size_t i = 0; i < count; i++) {
        rc = is_usable(recovery, &twins[i], end_sequence);
        if (rc < 0)
            return rc;
        if (rc > 0)
            return (int)i;
    }
    *lacks_entries = true;
    return 0;
}

static bool set_twin_aside(struct recovery *recovery, const struct found_block *block, struct twin_need need)
{
    struct recovery_packs *packs = &recovery->packs;
    if (!ARRAY_RESERVE(&packs->twins, &packs->twin_capacity, packs->twin_count + 1) ||
        !ARRAY_RESERVE(&packs->needs, &packs->need_capacity, packs->twin_count + 1))
        return false;
    packs->needs[packs->twin_count] = need;
    packs->twins[packs->twin_count++] = *block;
    return true;
}

/* Sets all twins aside but one, and returns its number or a negated errno. `next` is the block after them, or NULL. */
static int keep_one_twin(struct recovery *recovery, const struct found_node *node, const struct found_block *twins,
                         size_t count, const struct found_block *next)
{
    if (count == 1)
        return 0;
    struct twin_need need = {.end_sequence = end_of_twins(recovery, node, twins, count, next)};
    bool lacks_entries = false;
    int chosen = choose_twin(recovery, twins, count, need.end_sequence, &lacks_entries);
    if (chosen < 0)
        return chosen;
    MUST((size_t)chosen < count && (!twins[chosen].lost || twins[0].lost));
    if (lacks_entries && !was_repaired(node, twins[0].first_sequence, need.end_sequence))
        need.node = node;
    for (size_t i = 0; i < count; i++) {
        if (i != (size_t)chosen && !set_twin_aside(recovery, &twins[i], need))
            return -ENOMEM;
    }
    return chosen;
}

static bool are_twins(const struct found_block *x, const struct found_block *y)
{
    return x->index == y->index && x->seed == y->seed;
}

static int resolve_twins(struct recovery *recovery, struct found_node *node)
{
    struct found_block *blocks = node->blocks;
    size_t kept = 0;
    qsort(blocks, node->block_count, sizeof(*blocks), best_twin_first);
    for (size_t first = 0, end; first < node->block_count; first = end) {
        end = first + 1;
        while (end < node->block_count && are_twins(&blocks[first], &blocks[end]))
            end++;
        const struct found_block *next = end < node->block_count ? &blocks[end] : NULL;
        int chosen = keep_one_twin(recovery, node, blocks + first, end - first, next);
        if (chosen < 0)
            return chosen;
        blocks[kept] = blocks[first + (size_t)chosen];
        blocks[kept++].had_twin = end - first > 1;
    }
    node->block_count = kept;
    return 0;
}

static bool has_packs(const struct found_node *node)
{
    for (size_t i = 0; i < node->block_count; i++) {
        if (node->blocks[i].is_pack)
            return true;
    }
    return false;
}

enum walrus_code recovery_resolve_twins(struct recovery *recovery, struct walrus_error *error)
{
    for (struct found_node *node = recovery->nodes.first; node; node = node->next) {
        int rc = !node->deleted && has_packs(node) ? resolve_twins(recovery, node) : 0;
        if (rc < 0)
            return error_system(error, rc, "recover '%s': read a pack", node->record.name);
    }
    return WALRUS_OK;
}

struct walrus_position recovery_packed_end(const struct found_node *node)
{
    for (size_t i = node->block_count; i-- > 0;) {
        if (node->blocks[i].end_sequence != 0)
            return (struct walrus_position){.sequence = node->blocks[i].end_sequence,
                                            .offset = node->blocks[i].end_offset};
    }
    return (struct walrus_position){0};
}

/* ---- freeing ---- */

bool recovery_note_remains(struct recovery *recovery, struct segment *segment, uint64_t from, uint64_t to)
{
    struct recovery_packs *packs = &recovery->packs;
    if (!ARRAY_RESERVE(&packs->remains, &packs->remains_capacity, packs->remains_count + 1))
        return false;
    packs->remains[packs->remains_count++] = (struct pack_remains){segment, from, to};
    return true;
}

/* They count as a block that could not be cleared. So the close leaves no clean mark, and the next open finds them. */
static void leave_remains(const struct pack_remains *remains)
{
    remains->segment->live_blocks++;
}

/* Remains after a file's last block have closed the file. It counts as used then, so that it goes with its last block.
 */
static void free_remains(struct recovery *recovery, const struct pack_remains *remains)
{
    struct segment *segment = remains->segment;
    if (!segment->file)
        return;
    MUST(recovery_may_clear(recovery, segment, remains->from, remains->to));
    if (segment->file->ops->punch(segment->file, remains->from, remains->to - remains->from) < 0) {
        leave_remains(remains);
        return;
    }
    sync_point_note_write(&segment->sync);
    if (segment->closed && segment->live_blocks == 0) {
        segment->used_end = segment->reserved_end = max_u64(segment->used_end, SEGMENT_FIRST_BLOCK + BLOCK_ALIGNMENT);
        janitor_note_files(&recovery->log->janitor);
    }
}

/* The journal also holds bytes of blocks that were packed or trimmed since, and has just written them into holes. */
static void free_replayed(struct recovery *recovery)
{
    for (size_t i = 0; i < recovery->replayed.count; i++) {
        const struct replayed_page *page = &recovery->replayed.items[i];
        struct segment *segment = segment_set_find(&recovery->log->segments, page->segment_id);
        if (segment && filled_holes_has_no_block_at(segment, page->offset))
            free_remains(recovery, &(struct pack_remains){segment, page->offset, page->offset + BLOCK_ALIGNMENT});
    }
}

static bool is_needed(const struct twin_need *need)
{
    return need->node && need->node->begin.sequence < need->end_sequence;
}

void recovery_free_twins(struct recovery *recovery)
{
    const struct recovery_packs *packs = &recovery->packs;
    if (SABOTAGED(twins_kept))
        return;
    for (size_t i = 0; i < packs->twin_count; i++) {
        if (!is_needed(&packs->needs[i]))
            (void)recovery_release_block(recovery, &packs->twins[i]);
    }
    bool has_damage = recovery->log->findings.damages > 0; /* the remains may be all that is left of some entries */
    for (size_t i = 0; i < packs->remains_count; i++) {
        if (has_damage)
            leave_remains(&packs->remains[i]);
        else
            free_remains(recovery, &packs->remains[i]);
    }
    if (!has_damage)
        free_replayed(recovery);
}
