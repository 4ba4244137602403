/*
 * repair_packs.c - writes back what a pack, or its twin, still has a right copy of.
 *
 * Each step overwrites only bytes that are wrong, and never its own source. So a crash during a step loses nothing.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"
#include "store/block/pack_view.h"
#include "store/check/block_map.h"
#include "store/check/repair.h"

struct block_repair {
    struct repair *repair;
    const struct found_node *node;
    const struct found_block *block; /* the one that is changed */
};

static bool could(struct repair *repair, int rc, const struct found_block *block)
{
    char file[SEGMENT_NAME_BYTES];
    segment_name(block->segment->id, file);
    return repair_could(repair, rc, file);
}

/* `bytes` may be NULL for a step that writes nothing there. Returns NULL when out of memory. */
static struct repair_step *plan_step(const struct block_repair *target, enum walrus_repair_kind kind,
                                     struct file_extent extent, const void *bytes)
{
    char file[SEGMENT_NAME_BYTES];
    segment_name(target->block->segment->id, file);
    struct repair_step *step = repair_plan(target->repair, kind, file);
    if (!step)
        return NULL;
    step->shown.file_offset = extent.offset;
    step->shown.file_bytes = extent.bytes;
    repair_set_topic(target->repair, step, target->node->record.name);
    if (bytes)
        repair_set_bytes(target->repair, step, extent.offset, bytes, extent.bytes);
    return step;
}

/* ---- the parts of one pack ---- */

static void plan_fault(const struct pack_fault *fault, void *context)
{
    static const char *const notes[] = {
        [PACK_FAULT_HEADER] = "its header is restored from its trailer",
        [PACK_FAULT_INDEX] = "its index is restored from its trailer",
        [PACK_FAULT_BIT] = "one wrong bit is corrected",
        [PACK_FAULT_INDEX_COPY] = "the copy of its index is restored",
        [PACK_FAULT_HEADER_COPY] = "the copy of its header is restored",
    };
    const struct block_repair *target = context;
    if (!fault->right_bytes)
        return;
    enum walrus_repair_kind kind = fault->kind == PACK_FAULT_HEADER ? WALRUS_REPAIR_BLOCK_HEADER : WALRUS_REPAIR_PACK;
    struct repair_step *step = plan_step(target, kind, fault->extent, fault->right_bytes);
    if (step)
        repair_note(step, "the pack of block %" PRIu64 ": %s", target->block->index, notes[fault->kind]);
}

void repair_plan_packs(struct repair *repair)
{
    struct walrus_log *log = repair->inspection->log;
    for (const struct found_node *node = repair->inspection->recovery.nodes.first; node; node = node->next) {
        for (size_t i = 0; i < node->block_count && !node->deleted; i++) {
            struct block_repair target = {repair, node, &node->blocks[i]};
            struct block_map map;
            if (!target.block->is_pack || pack_is_spent(node, target.block))
                continue;
            if (could(repair, block_map_load(&map, target.block, log->log_id), target.block))
                (void)could(repair, block_map_find_faults(&map, &log->frames, plan_fault, &target), target.block);
            block_map_free(&map);
        }
    }
}

/* ---- twins ---- */

/* `right` and `found` have room for the frame. */
static void plan_frame_copy(const struct block_repair *plain, const struct found_block *pack,
                            const struct pack_frame *frame, uint8_t *right, uint8_t *found)
{
    const uint64_t offset = plain->block->segment_offset + frame->place;
    size_t from = 0;
    size_t to = frame->plain_bytes;
    if (frame->place + to > plain->block->bytes ||
        !could(plain->repair, io_read_padded(pack->view, right, to, pack->segment_offset + frame->place), pack) ||
        crc32c(0, right, to) != frame->plain_crc ||
        !could(plain->repair, io_read_padded(plain->block->segment->file, found, to, offset), plain->block))
        return;
    while (from < to && right[from] == found[from])
        from++;
    while (to > from && right[to - 1] == found[to - 1])
        to--;
    if (from == to)
        return;
    struct repair_step *step =
        plan_step(plain, WALRUS_REPAIR_PACK, (struct file_extent){offset + from, to - from}, right + from);
    if (step)
        repair_note(step, "damaged records of block %" PRIu64 ": restored from its pack", pack->index);
}

/* Afterwards the plain block has every record that the pack has. */
static void plan_copies(const struct block_repair *plain, const struct found_block *pack)
{
    struct repair *repair = plain->repair;
    struct block_map map;
    uint8_t *buffers = malloc((size_t)2 * FRAME_PLAIN_MAX);
    repair->failed |= !buffers;
    if (could(repair, block_map_load(&map, pack, repair->inspection->log->log_id), pack) && buffers && map.index) {
        for (uint32_t i = 0; i < map.header.pack.frame_count; i++)
            plan_frame_copy(plain, pack, &map.frames[i], buffers, buffers + FRAME_PLAIN_MAX);
    }
    block_map_free(&map);
    free(buffers);
}

uint64_t repair_count_entries(struct repair *repair, const struct found_block *block, uint64_t end_sequence)
{
    struct block_scan scan;
    struct record_header header;
    uint64_t place = block->first_place;
    uint64_t count = 0;
    int rc;
    recovery_scan(&repair->inspection->recovery, &scan, block);
    while ((rc = block_scan_search(&scan, place, 0, &place, &header)) > 0) {
        const uint64_t sequence = block->first_sequence + header.index;
        count += min_u64(record_entry_count(&header), end_sequence - min_u64(sequence, end_sequence));
        place += record_total_bytes(&header);
    }
    (void)could(repair, rc, block);
    return count;
}

/*
 * Without its header, the pack no longer counts before its plain twin. But it also no longer proves that its entries
 * were durable, so an earlier round records an empty gap at its end, which proves the same.
 */
static void plan_yield(const struct block_repair *target)
{
    static const uint8_t zeros[BLOCK_HEADER_FIXED];
    const struct found_block *pack = target->block;
    struct repair_step *step = NULL;
    if (gaps_at(&target->node->gaps, pack->end_sequence)) {
        step = plan_step(target, WALRUS_REPAIR_BLOCK_DROPPED, (struct file_extent){pack->segment_offset, sizeof(zeros)},
                         zeros);
        if (step)
            repair_note(step,
                        "the damaged pack of block %" PRIu64 ": dropped, because the plain block has more entries",
                        pack->index);
        return;
    }
    const struct entry_gap gap = {pack->end_sequence, pack->end_offset, pack->end_sequence, pack->end_offset};
    repair_add_record(target->repair,
                      &(struct catalog_record){.type = CATALOG_ENTRIES_GONE, .node_id = target->node->id, .gap = gap});
    step = plan_step(target, WALRUS_REPAIR_PACK, (struct file_extent){pack->segment_offset, 0}, NULL);
    if (step)
        repair_note(step, "the damaged pack of block %" PRIu64 ": its end is recorded in the catalog", pack->index);
}

static void plan_twins(struct repair *repair, const struct found_node *node, const struct found_block *counted,
                       const struct found_block *other)
{
    const struct found_block *pack = counted->is_pack ? counted : other;
    const struct block_repair plain = {repair, node, counted->is_pack ? other : counted};
    const struct found_cursor *head = recovery_cursor_of(node, CURSOR_GROUP_RETAINED);
    if (head && pack->end_sequence <= head->record.sequence)
        return;
    if (counted == pack && repair_pack_is_whole(repair, pack))
        return;
    size_t steps_before = repair->step_count;
    plan_copies(&plain, pack);
    if (counted == pack && repair->step_count == steps_before &&
        repair_count_entries(repair, plain.block, pack->end_sequence) >
            repair_count_entries(repair, pack, pack->end_sequence))
        plan_yield(&(struct block_repair){repair, node, pack});
}

bool repair_pack_is_whole(struct repair *repair, const struct found_block *pack)
{
    int rc = pack_view_is_whole((struct pack_view *)pack->view);
    return could(repair, rc, pack) && rc > 0;
}

void repair_plan_twins(struct repair *repair)
{
    const struct recovery *recovery = &repair->inspection->recovery;
    for (size_t i = 0; i < recovery->packs.twin_count; i++) {
        const struct found_block *other = &recovery->packs.twins[i];
        struct found_node *node = NULL;
        const struct found_block *counted = inspection_counted_twin(repair->inspection, other, &node);
        if (counted && counted->is_pack != other->is_pack)
            plan_twins(repair, node, counted, other);
    }
}
