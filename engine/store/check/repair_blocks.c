/*
 * repair_blocks.c - what stands at the beginning of segment files and blocks.
 *
 * A block whose header is damaged, and which the clean mark knows, gets the header back, as an open would believe in
 * it: the mark has all that is in it but the salt, and of that the checksum by which the block's records prove that
 * they are of it. Without a mark to tell the rest, a header that more than one bit is wrong of is cleared.
 */
#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "format/file_header.h"
#include "format/mark_record.h"
#include "store/check/repair.h"

static enum walrus_code no_memory(struct walrus_error *error)
{
    return error_set(error, WALRUS_E_NO_MEMORY, 0, "repair: out of memory");
}

/* ---- headers that the mark knows ---- */

static bool overlaps(const struct found_block *block, const struct mark_block *record)
{
    return block->segment->id == record->segment_id && block->segment_offset < record->segment_offset + record->bytes &&
           record->segment_offset < block->segment_offset + block->disk_bytes;
}

/* Whether the place is taken by a block that was found. */
static bool is_taken(const struct recovery *recovery, const struct mark_block *record)
{
    for (const struct found_node *node = recovery->nodes.first; node; node = node->next) {
        for (size_t i = 0; i < node->block_count + node->aside_count; i++) {
            if (overlaps(&node->blocks[i], record))
                return true;
        }
    }
    for (size_t i = 0; i < recovery->packs.twin_count; i++) {
        if (overlaps(&recovery->packs.twins[i], record))
            return true;
    }
    return false;
}

/* The block is older than the topic's present name. Any valid name of the right length will do. */
static void fill_name(struct block_header *header, uint32_t first_place)
{
    memset(header->name, 0, sizeof(header->name));
    header->name_bytes = (uint16_t)(first_place - BLOCK_HEADER_FIXED - 1);
    for (size_t i = 0; i < header->name_bytes; i++)
        header->name[i] = i % 200 == 199 ? '/' : '_';
}

static void plan_header(struct repair *repair, const struct found_node *node, const struct found_block *block)
{
    uint8_t old[BLOCK_HEADER_MAX], bytes[BLOCK_HEADER_MAX];
    char file[SEGMENT_NAME_BYTES];
    struct block_header header = {
        .log_id = repair->inspection->log->log_id,
        .segment_id = block->segment->id,
        .segment_offset = block->segment_offset,
        .block_bytes = block->bytes,
        .topic_id = node->id,
        .block_index = block->index,
        .previous_index = block->previous_index,
        .first_sequence = block->first_sequence,
        .first_offset = block->first_offset,
        .durable_sequence = block->durable_sequence,
        .created_ns = block->created_ns,
        .framing = block->framing,
        .name_bytes = (uint16_t)strlen(node->record.name),
        .salt = record_salt_of(block->seed),
    };
    memcpy(header.name, node->record.name, header.name_bytes);
    if (block_header_bytes(header.name_bytes) != block->first_place)
        fill_name(&header, block->first_place);
    segment_name(block->segment->id, file);
    /* Often the damage has left the salt as it was. */
    if (repair_could(repair, io_read_padded(block->segment->file, old, sizeof(old), block->segment_offset), file) &&
        record_seed(load_le64(old + BLOCK_HEADER_SALT)) == block->seed)
        header.salt = load_le64(old + BLOCK_HEADER_SALT);
    uint32_t size = block_header_encode(&header, bytes);
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_BLOCK_HEADER, file);
    if (!step)
        return;
    step->shown.file_offset = block->segment_offset;
    step->shown.file_bytes = size;
    repair_set_topic(repair, step, node->record.name);
    repair_set_bytes(repair, step, block->segment_offset, bytes, size);
    repair_note(step, "damaged header of block %" PRIu64 ": rebuilt from the clean mark", block->index);
}

/* Whether all that the mark knows of the block was trimmed. Where the topic went on in it since, there may be more. */
static bool was_trimmed(const struct recovery *recovery, const struct found_node *node,
                        const struct marked_block *marked, const struct marked_block *next)
{
    const struct found_cursor *head = recovery_cursor_of(node, CURSOR_GROUP_RETAINED);
    const struct marked_topic *topic = recovery_marked_topic(recovery, node->id);
    uint64_t end = next ? next->record.first_sequence : marked->end_sequence;
    return end <= max_u64(head ? head->record.sequence : 0, topic ? topic->record.first_sequence : 0);
}

static const struct found_block *block_with_index(const struct found_node *node, uint64_t index)
{
    for (size_t i = 0; i < node->block_count; i++) {
        if (node->blocks[i].index == index)
            return &node->blocks[i];
    }
    return NULL;
}

/* The topic, if the block that the mark names may be there. */
static struct found_node *owner_of(const struct recovery *recovery, const struct marked_block *marked)
{
    struct found_node *node = recovery_find_node(recovery, marked->topic_id);
    if (!node || !node->is_topic || node->deleted || !node->has_created ||
        marked->record.first_sequence >= marked->end_sequence ||
        marked->record.first_place <= BLOCK_HEADER_FIXED || marked->record.first_place > BLOCK_HEADER_MAX ||
        marked->record.first_place % 8 != 0)
        return NULL;
    return node;
}

static const struct marked_block *block_behind(const struct recovery_mark *mark, const struct marked_block *marked)
{
    const struct marked_block *next = NULL;
    for (size_t i = 0; i < mark->block_count; i++) {
        const struct marked_block *other = &mark->blocks[i];
        if (other->topic_id == marked->topic_id && other->record.index > marked->record.index &&
            (!next || other->record.index < next->record.index))
            next = other;
    }
    return next;
}

/* The mark cannot rebuild a pack's header. The next open may free the rest of the pack, so the report saves it. */
static void plan_lost_pack(struct repair *repair, const struct found_node *node, const struct mark_block *record)
{
    char file[SEGMENT_NAME_BYTES];
    segment_name(record->segment_id, file);
    for (size_t i = 0; i < repair->inspection->recovery.bad_place_count; i++) {
        const struct bad_place *bad = &repair->inspection->recovery.bad_places[i];
        if (bad->segment_id == record->segment_id && bad->segment_offset == record->segment_offset)
            return; /* plan_bad_place() saves it */
    }
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_BLOCK_DROPPED, file);
    if (!step)
        return;
    step->shown.file_offset = record->segment_offset;
    step->shown.file_bytes = record->bytes;
    repair_set_topic(repair, step, node->record.name);
    repair_note(step, "the pack of block %" PRIu64 " has lost its header and its trailer: saved with the report",
                record->index);
}

static enum walrus_code restore(struct repair *repair, const struct marked_block *marked, struct walrus_error *error)
{
    struct recovery *recovery = &repair->inspection->recovery;
    struct segment *segment = segment_set_find(&repair->inspection->log->segments, marked->record.segment_id);
    struct found_node *node = owner_of(recovery, marked);
    if (node && block_with_index(node, marked->record.index))
        return WALRUS_OK;
    const struct marked_block *next = block_behind(&recovery->mark, marked);
    bool mark_clean = repair->inspection->mark_clean;
    bool trimmed = node && was_trimmed(recovery, node, marked, next);
    if (!segment || !node || (trimmed && (next || mark_clean)) || is_taken(recovery, &marked->record))
        return WALRUS_OK;
    if (marked->record.plain_bytes != 0) {
        if (!trimmed)
            plan_lost_pack(repair, node, &marked->record);
        return WALRUS_OK;
    }
    struct found_block block = recovery_block_of_mark(segment, &marked->record, marked->framing);
    block.marked = false;                          /* its header will stand there */
    block.durable_sequence = block.first_sequence; /* the mark's topic ends behind it, and all of that was durable */
    /* Where the topic begins is lost, and the mark is older than the last trims: the block may have been cleared. */
    bool may_be_cleared = trimmed || (node->trimmed && !mark_clean && !recovery_cursor_of(node, CURSOR_GROUP_RETAINED));
    int failed;
    if (may_be_cleared && recovery_look_at_block(recovery, &block, &failed) == BLOCK_GONE && failed == 0)
        return WALRUS_OK;
    uint64_t size = 0;
    char file[SEGMENT_NAME_BYTES];
    segment_name(segment->id, file);
    if (!repair_could(repair, segment->file->ops->size(segment->file, &size), file) ||
        block.segment_offset + block.first_place > size)
        return WALRUS_OK; /* the file was cut off before it */
    plan_header(repair, node, &block);
    return recovery_add_block(recovery, node, &block, error);
}

void repair_plan_twin_headers(struct repair *repair)
{
    const struct recovery *recovery = &repair->inspection->recovery;
    for (size_t i = 0; repair->uses_packs && i < recovery->mark.block_count; i++) {
        const struct marked_block *marked = &recovery->mark.blocks[i];
        struct segment *segment = segment_set_find(&repair->inspection->log->segments, marked->record.segment_id);
        const struct found_node *node = marked->record.plain_bytes == 0 ? owner_of(recovery, marked) : NULL;
        const struct found_block *pack = node && segment ? block_with_index(node, marked->record.index) : NULL;
        if (!pack || !pack->is_pack || pack->seed != marked->record.seed || is_taken(recovery, &marked->record))
            continue;
        const struct found_cursor *head = recovery_cursor_of(node, CURSOR_GROUP_RETAINED);
        struct found_block plain = recovery_block_of_mark(segment, &marked->record, marked->framing);
        plain.durable_sequence = plain.first_sequence;
        if ((!head || head->record.sequence < pack->end_sequence) &&
            (pack->lacks_header || !repair_pack_is_whole(repair, pack)) &&
            repair_count_entries(repair, &plain, UINT64_MAX) > 0)
            plan_header(repair, node, &plain);
    }
}

/* ---- headers with one wrong bit ---- */

/* Without `topic_name`, the step shows the name in the header. */
static enum walrus_code plan_mended(struct repair *repair, const char *topic_name, const struct found_block *block,
                                    struct walrus_error *error)
{
    uint8_t bytes[BLOCK_HEADER_MAX];
    char file[SEGMENT_NAME_BYTES];
    struct block_header header;
    segment_name(block->segment->id, file);
    int rc = io_read_padded(block->segment->file, bytes, sizeof(bytes), block->segment_offset);
    if (rc < 0)
        return error_system(error, rc, "read %s", file);
    if (!block_header_mend(bytes, sizeof(bytes), repair->inspection->log->log_id, &header))
        return WALRUS_OK;
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_BLOCK_HEADER, file);
    if (!step)
        return no_memory(error);
    step->shown.file_offset = block->segment_offset;
    step->shown.file_bytes = block->first_place;
    repair_set_topic(repair, step, topic_name ? topic_name : header.name);
    repair_set_bytes(repair, step, block->segment_offset, bytes, block->first_place);
    repair_note(step, "one bit of the header of block %" PRIu64 " was wrong", block->index);
    return WALRUS_OK;
}

/* ---- what is beyond repair ---- */

static uint64_t next_block_behind(const struct recovery *recovery, const struct bad_place *bad, uint64_t size)
{
    uint64_t next = size;
    for (const struct found_node *node = recovery->nodes.first; node; node = node->next) {
        for (size_t i = 0; i < node->block_count + node->aside_count; i++) {
            const struct found_block *block = &node->blocks[i];
            if (block->segment->id == bad->segment_id && block->segment_offset > bad->segment_offset)
                next = min_u64(next, block->segment_offset);
        }
    }
    for (size_t i = 0; i < recovery->bad_place_count; i++) {
        const struct bad_place *other = &recovery->bad_places[i];
        if (other->segment_id == bad->segment_id && other->segment_offset > bad->segment_offset)
            next = min_u64(next, other->segment_offset);
    }
    return next;
}

static bool is_restored(const struct repair *repair, const char *file, uint64_t offset)
{
    for (size_t i = 0; i < repair->step_count; i++) {
        const struct repair_step *step = &repair->steps[i];
        if (step->shown.kind == WALRUS_REPAIR_BLOCK_HEADER && step->place == offset && strcmp(step->file, file) == 0)
            return true;
    }
    return false;
}

static void plan_file_header(struct repair *repair, const char *file, uint64_t segment_id)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    uint32_t features = repair_segment_features(repair, repair->inspection->log->log_id, segment_id);
    file_header_encode(&(struct file_header){.kind = FILE_SEGMENT,
                                             .compatible = FORMAT_COMPATIBLE,
                                             .incompatible = features,
                                             .log_id = repair->inspection->log->log_id,
                                             .file_id = segment_id,
                                             .created_ns = clock_realtime_ns()},
                       bytes);
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_FILE_HEADER, file);
    if (!step)
        return;
    step->shown.file_bytes = sizeof(bytes);
    repair_set_bytes(repair, step, 0, bytes, sizeof(bytes));
    repair_note(step, "damaged file header: rebuilt; the block headers show that the file belongs to this log");
}

static void plan_bad_place(struct repair *repair, const struct bad_place *bad)
{
    static const uint8_t zeros[BLOCK_HEADER_FIXED];
    struct segment *segment = segment_set_find(&repair->inspection->log->segments, bad->segment_id);
    char file[SEGMENT_NAME_BYTES];
    uint64_t size = 0;
    segment_name(bad->segment_id, file);
    if (bad->segment_offset == 0) {
        plan_file_header(repair, file, bad->segment_id);
        return;
    }
    if (!segment || is_restored(repair, file, bad->segment_offset) ||
        !repair_could(repair, segment->file->ops->size(segment->file, &size), file))
        return;
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_BLOCK_DROPPED, file);
    if (!step)
        return;
    step->shown.file_offset = bad->segment_offset;
    step->shown.file_bytes = next_block_behind(&repair->inspection->recovery, bad, size) - bad->segment_offset;
    repair_set_bytes(repair, step, bad->segment_offset, zeros, sizeof(zeros));
    repair_note(step, "damaged block header: cleared; the bytes up to the next block are saved with the report");
}

enum walrus_code repair_plan_blocks(struct repair *repair, struct walrus_error *error)
{
    const struct recovery *recovery = &repair->inspection->recovery;
    enum walrus_code code = WALRUS_OK;
    for (struct found_node *node = recovery->nodes.first; node; node = node->next) {
        for (size_t i = 0; code == WALRUS_OK && i < node->block_count; i++) {
            if (node->blocks[i].mended)
                code = plan_mended(repair, node->deleted ? NULL : node->record.name, &node->blocks[i], error);
        }
    }
    /* An open reports a wrong bit also in a block that it is about to free. */
    for (size_t i = 0; code == WALRUS_OK && i < recovery->packs.twin_count; i++) {
        if (recovery->packs.twins[i].mended)
            code = plan_mended(repair, NULL, &recovery->packs.twins[i], error);
    }
    for (size_t i = 0; code == WALRUS_OK && i < recovery->mark.block_count; i++)
        code = restore(repair, &recovery->mark.blocks[i], error);
    return code;
}

void repair_plan_bad_places(struct repair *repair)
{
    const struct recovery *recovery = &repair->inspection->recovery;
    for (size_t i = 0; i < recovery->bad_place_count; i++)
        plan_bad_place(repair, &recovery->bad_places[i]);
}
