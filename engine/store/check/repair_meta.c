/* repair_meta.c - the catalogue, the cursors and the clean mark. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "io/replace.h"
#include "store/files/must.h"
#include "format/cursor_slot.h"
#include "format/file_header.h"
#include "format/mark_record.h"
#include "store/check/repair.h"
#include "store/queue/queue_open.h"

/* ---- the catalogue ---- */

#define KEEPS_ALL                                                                                                      \
    "; retention is now `all` everywhere, and consumed entries are not freed until you run `walrus cursor rm "         \
    "--damaged`"

/* What is lost may have been that everything is to be kept: for a topic, for the log, or for a group. */
static void plan_retention(struct repair *repair)
{
    repair->names_lost = true; /* topics may have a retention of their own, and groups be gone: repair_plan_cursors() */
    repair_add_record(repair, &(struct catalog_record){.type = CATALOG_LOG_CHANGED,
                                                       .retention_mode = WALRUS_RETAIN_ALL,
                                                       .time_ns = clock_realtime_ns()});
    /* That of a topic or namespace may be what it had before. */
    for (const struct found_node *node = repair->inspection->recovery.nodes.first; node; node = node->next) {
        const struct node_record *record = &node->record;
        /* A lost record may have restored it, so it must not expire. */
        if (node->unlink.record_number != 0 && !node->deleted)
            repair_add_record(repair, &(struct catalog_record){.type = CATALOG_TOPIC_UNLINKED,
                                                               .node_id = node->id,
                                                               .time_ns = node->unlink.time_ns,
                                                               .mode = node->unlink.parent.mode,
                                                               .uid = node->unlink.parent.uid,
                                                               .gid = node->unlink.parent.gid,
                                                               .partitions = node->unlink.partitions,
                                                               .namespace_ns = node->unlink.namespace_ns,
                                                               .held = 1});
        if (node->deleted || record->retention_mode == WALRUS_RETAIN_INHERIT ||
            (record->retention_mode == WALRUS_RETAIN_ALL && record->total_bytes == 0))
            continue;
        struct catalog_record keeps_all = {.type = CATALOG_CHANGED,
                                           .node_id = node->id,
                                           .time_ns = clock_realtime_ns(),
                                           .mode = record->mode,
                                           .uid = record->uid,
                                           .gid = record->gid,
                                           .framing = record->framing,
                                           .is_framing_guessed = record->is_framing_guessed,
                                           .drops_unfinished = record->drops_unfinished,
                                           .unique_ms = record->unique_ms,
                                           .queue = record->queue,
                                           .sync_mode = record->sync_mode,
                                           .sync_interval_ms = record->sync_interval_ms,
                                           .retention_mode = WALRUS_RETAIN_ALL};
        strcpy(keeps_all.annotation, record->annotation ? record->annotation : "");
        strcpy(keeps_all.dead_letter, record->dead_letter ? record->dead_letter : "");
        repair_add_record(repair, &keeps_all);
    }
}

static bool has_packs(const struct recovery *recovery)
{
    for (const struct found_node *node = recovery->nodes.first; node; node = node->next) {
        for (size_t i = 0; i < node->block_count + node->aside_count; i++) {
            if (node->blocks[i].is_pack)
                return true;
        }
    }
    return false;
}

/* Only a log that had compression on has packs. */
static void plan_compression(struct repair *repair)
{
    const struct recovery *recovery = &repair->inspection->recovery;
    if (atomic_load(&recovery->log->packer.setting) != WALRUS_COMPRESSION_UNSET || !has_packs(recovery))
        return;
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_CATALOG, CATALOG_NAME);
    if (step)
        repair_note(step, "the compression setting is lost: turned on, because the log has packs");
    repair_add_record(repair, &(struct catalog_record){.type = CATALOG_LOG_CHANGED,
                                                       .retention_mode = (uint8_t)recovery->stored_retention.mode,
                                                       .retention_limit = recovery->stored_retention.limit,
                                                       .total_bytes = recovery->stored_total_bytes,
                                                       .compression = WALRUS_COMPRESSION_ON,
                                                       .time_ns = clock_realtime_ns()});
}

static void plan_catalog_gap(struct repair *repair, uint64_t from, uint64_t to, const char *why)
{
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_CATALOG, CATALOG_NAME);
    repair->rewrites_catalog = true;
    if (!step)
        return;
    step->shown.file_offset = from;
    step->shown.file_bytes = to - from;
    repair_note(step, "%s", why);
}

/* Files that are on record and not there. */
static void plan_missing_files(struct repair *repair)
{
    const struct recovery *recovery = &repair->inspection->recovery;
    for (size_t i = 0; i < recovery->expected_segment_count; i++) {
        char file[SEGMENT_NAME_BYTES];
        uint64_t id = recovery->expected_segments[i].id;
        if (recovery->expected_segments[i].settled)
            continue;
        segment_name(id, file);
        struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_FILE_GONE, file);
        if (step)
            repair_note(step, "the file is missing; its entries are gone");
        repair_add_record(repair, &(struct catalog_record){
                                      .type = CATALOG_SEGMENT_REMOVED, .node_id = id, .time_ns = clock_realtime_ns()});
    }
}

/* True: by the clean mark the catalogue went on behind its last valid record. */
static bool plan_lost_end(struct repair *repair)
{
    const struct inspection *inspection = repair->inspection;
    const struct mark_summary *said = &inspection->recovery.mark.summary;
    bool same_file = inspection->mark_clean || inspection->catalog_durable > 0;
    if (!same_file || inspection->catalog_end >= said->catalog_bytes ||
        inspection->catalog_number >= said->catalog_number)
        return false;
    plan_catalog_gap(repair, inspection->catalog_end, said->catalog_bytes,
                     "the last catalog records are invalid, so settings may be lost" KEEPS_ALL);
    return true;
}

enum walrus_code repair_plan_catalog(struct repair *repair, struct walrus_error *error)
{
    uint8_t *bytes;
    uint64_t size, gap = 0, last = 0;
    bool retention_lost = false;
    enum walrus_code code =
        inspection_read_file(repair->inspection, CATALOG_NAME, FILE_HEADER_BYTES, &bytes, &size, error);
    size = round_up(size, 8); /* as catalog_open() */
    for (uint64_t at = FILE_HEADER_BYTES; code == WALRUS_OK && at + CATALOG_RECORD_HEADER <= size;) {
        struct catalog_record record;
        size_t taken = catalog_record_decode(bytes + at, (size_t)(size - at), repair->inspection->log->log_id, &record);
        if (taken > 0 && gap &&
            (gap < repair->inspection->catalog_durable ||
             !catalog_gap_is_lost(bytes, gap, at, repair->inspection->log->log_id))) {
            plan_catalog_gap(repair, gap, at, "no valid catalog record, so settings may be lost" KEEPS_ALL);
            retention_lost = true;
        }
        if (taken > 0 && record.number <= last) {
            /* What was cut off at either end of the piece that moved looks like a torn write. */
            plan_catalog_gap(repair, at, at + taken,
                             retention_lost ? "a catalog record in the wrong place"
                                            : "a catalog record in the wrong place, so settings may be lost" KEEPS_ALL);
            retention_lost = true;
        }
        last = taken > 0 ? max_u64(last, record.number) : last;
        if (taken > 0)
            gap = 0;
        else if (gap == 0)
            gap = at;
        at += taken > 0 ? taken : 8;
    }
    free(bytes);
    retention_lost |= plan_lost_end(repair);
    if (!retention_lost && code == WALRUS_OK && repair->inspection->catalog_durable > 0) {
        plan_catalog_gap(repair, FILE_HEADER_BYTES, repair->inspection->catalog_durable - FILE_HEADER_BYTES,
                         "the catalog does not match the clean mark, so settings may be lost" KEEPS_ALL);
        retention_lost = true;
    }
    if ((retention_lost || repair->guesses_features) && code == WALRUS_OK)
        plan_compression(repair);
    if (retention_lost && code == WALRUS_OK)
        plan_retention(repair);
    if (code == WALRUS_OK)
        plan_missing_files(repair);
    return code;
}

struct raw_record {
    uint64_t number;
    uint64_t place;
    size_t size;
};

static int by_number(const void *a, const void *b)
{
    const struct raw_record *x = a, *y = b;
    if (x->number != y->number)
        return x->number < y->number ? -1 : 1;
    return (x->place > y->place) - (x->place < y->place);
}

/* The valid records, each once, in their order. *count is set. NULL when out of memory. */
static struct raw_record *list_records(const uint8_t *bytes, uint64_t size, uint64_t log_id, size_t *count)
{
    struct raw_record *records = malloc((size / CATALOG_RECORD_HEADER + 1) * sizeof(*records));
    size_t found = 0, kept = 0;
    for (uint64_t at = FILE_HEADER_BYTES; records && at + CATALOG_RECORD_HEADER <= size;) {
        struct catalog_record record;
        size_t taken = catalog_record_decode(bytes + at, (size_t)(size - at), log_id, &record);
        if (taken > 0)
            records[found++] = (struct raw_record){record.number, at, taken};
        at += taken > 0 ? taken : 8;
    }
    if (found > 0)
        qsort(records, found, sizeof(*records), by_number);
    for (size_t i = 0; i < found; i++) {
        if (kept == 0 || records[kept - 1].number != records[i].number)
            records[kept++] = records[i];
    }
    *count = kept;
    return records;
}

/* All valid records as they are, one behind the other, and the new ones. */
static uint8_t *gather_records(struct repair *repair, const uint8_t *old, uint64_t old_size, size_t *size)
{
    uint64_t log_id = repair->inspection->log->log_id, next_number = 1;
    uint8_t *bytes =
        calloc(1, (size_t)old_size + FILE_HEADER_BYTES + 8 + (repair->record_count + 1) * CATALOG_RECORD_MAX);
    if (!bytes)
        return NULL;
    struct file_header before = {0};
    if (old_size >= FILE_HEADER_BYTES)
        (void)file_header_decode(old, FILE_CATALOG, &before);
    const struct recovery *recovery = &repair->inspection->recovery;
    uint32_t needed = (recovery->has_unlinks ? FORMAT_UNLINKED : 0) | (has_packs(recovery) ? FORMAT_PACKS : 0);
    file_header_encode(&(struct file_header){.kind = FILE_CATALOG,
                                             .compatible = FORMAT_COMPATIBLE,
                                             .incompatible = FORMAT_INCOMPATIBLE | before.incompatible | needed,
                                             .log_id = log_id,
                                             .created_ns = clock_realtime_ns()},
                       bytes);
    *size = FILE_HEADER_BYTES;
    size_t count;
    struct raw_record *records = list_records(old, old_size, log_id, &count);
    if (!records) {
        free(bytes);
        return NULL;
    }
    for (size_t i = 0; i < count; i++) {
        memcpy(bytes + *size, old + records[i].place, records[i].size);
        *size = (size_t)round_up(*size + records[i].size, 8);
        next_number = records[i].number + 1;
    }
    free(records);
    for (size_t i = 0; i < repair->record_count; i++) {
        repair->records[i].number = next_number++;
        *size += catalog_record_encode(&repair->records[i], log_id, bytes + *size);
    }
    return bytes;
}

static int install(struct io *io, const uint8_t *bytes, size_t size)
{
    struct io_file *file = NULL;
    struct file_header header;
    MUST(size >= FILE_HEADER_BYTES && file_header_decode(bytes, FILE_CATALOG, &header) == FILE_HEADER_OK);
    int rc = replace_begin(io, CATALOG_NEW_NAME, &file);
    if (rc < 0)
        return rc;
    rc = io_full_write_bytes(file, bytes, size, 0);
    if (rc == 0)
        rc = catalog_add_room(file, size);
    if (rc == 0)
        rc = replace_finish(io, file, CATALOG_NEW_NAME, CATALOG_NAME);
    file->ops->close(file);
    return rc;
}

enum walrus_code repair_write_catalog(struct repair *repair, struct walrus_error *error)
{
    uint8_t *old;
    uint64_t old_size;
    size_t size = 0;
    enum walrus_code code =
        inspection_read_file(repair->inspection, CATALOG_NAME, FILE_HEADER_BYTES, &old, &old_size, error);
    if (code != WALRUS_OK)
        return code;
    uint8_t *bytes = gather_records(repair, old, round_up(old_size, 8), &size);
    int rc = bytes ? install(repair->io, bytes, size) : -ENOMEM;
    free(bytes);
    free(old);
    return rc < 0 ? error_system(error, rc, "replace %s", CATALOG_NAME) : WALRUS_OK;
}

/* ---- cursors ---- */

static struct repair_step *plan_slot(struct repair *repair, uint64_t slot, const uint8_t bytes[CURSOR_SLOT_BYTES])
{
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_CURSOR, CURSOR_FILE_NAME);
    if (!step)
        return NULL;
    step->shown.file_offset = cursor_slot_place(slot);
    step->shown.file_bytes = CURSOR_SLOT_BYTES;
    repair_set_bytes(repair, step, cursor_slot_place(slot), bytes, CURSOR_SLOT_BYTES);
    return step;
}

/* Both copies, as where a slot is first written. */
static void encode_slot(const struct repair *repair, struct cursor_record *record, uint64_t slot,
                        uint8_t bytes[CURSOR_SLOT_BYTES])
{
    record->generation = round_up(record->generation + 1, 2);
    cursor_slot_encode(record, repair->inspection->log->log_id, slot, bytes);
}

/* The first entry of the topic that is there; where none is, the one that comes next, as far as the clean mark knows.
 */
static struct walrus_position first_there(const struct repair *repair, const struct found_node *node)
{
    const struct marked_topic *marked = recovery_marked_topic(&repair->inspection->recovery, node->id);
    if (node->block_count == 0 && marked && marked->record.end_sequence > node->begin.sequence)
        return (struct walrus_position){.sequence = marked->record.end_sequence, .offset = marked->record.end_offset};
    return (struct walrus_position){.sequence = node->begin.sequence, .offset = node->begin.offset};
}

/* A topic begins, and a group goes on, at the first entry that is there: it may get entries twice, and misses none. */
static void plan_lost_cursor(struct repair *repair, const struct found_node *node, const struct found_cursor *cursor)
{
    uint8_t bytes[CURSOR_SLOT_BYTES];
    struct cursor_record record = cursor->record;
    bool is_head = record.group_id == CURSOR_GROUP_RETAINED;
    struct walrus_position first = first_there(repair, node);
    record.sequence = first.sequence;
    record.offset = first.offset;
    record.time_ns = clock_realtime_ns();
    encode_slot(repair, &record, cursor->slot, bytes);
    struct repair_step *step = plan_slot(repair, cursor->slot, bytes);
    if (!step)
        return;
    repair_set_topic(repair, step, node->record.name);
    repair_note(step, "%s is damaged: set to the first existing entry, %" PRIu64,
                is_head ? "the topic's first sequence" : "a group's cursor", record.sequence);
}

/* The loss is noted, in one slot for all: nothing is freed as consumed until somebody gives it up. */
static void plan_unowned(struct repair *repair, uint64_t slot, bool noted)
{
    uint8_t bytes[CURSOR_SLOT_BYTES];
    memset(bytes, noted ? 0 : 0xff, sizeof(bytes));
    struct repair_step *step = plan_slot(repair, slot, bytes);
    if (step)
        repair_note(step, "a cursor of an unknown group is lost; consumed entries are not freed until you run `walrus "
                          "cursor rm --damaged`");
}

static void plan_slot_anew(struct repair *repair, uint64_t slot, const struct cursor_slot *content)
{
    uint8_t bytes[CURSOR_SLOT_BYTES];
    struct cursor_record record = content->record;
    const struct found_node *node = recovery_find_node(&repair->inspection->recovery, record.topic_id);
    encode_slot(repair, &record, slot, bytes);
    struct repair_step *step = plan_slot(repair, slot, bytes);
    if (!step)
        return;
    if (node)
        repair_set_topic(repair, step, node->record.name);
    repair_note(step, content->state == CURSOR_SLOT_MENDED
                          ? "one bit of a cursor was wrong"
                          : "one copy of a cursor was damaged and may have been newer: entries may be delivered again");
}

static const struct found_cursor *lost_cursor_in(const struct recovery *recovery, uint64_t slot,
                                                 const struct found_node **owner)
{
    for (const struct found_node *node = recovery->nodes.first; node; node = node->next) {
        for (size_t i = 0; i < node->cursor_count; i++) {
            if (node->cursors[i].lost && node->cursors[i].slot == slot) {
                *owner = node;
                return &node->cursors[i];
            }
        }
    }
    return NULL;
}

static void plan_cursor_header(struct repair *repair, bool missing)
{
    uint8_t bytes[CURSOR_FILE_FIRST_SLOT + CURSOR_SLOT_BYTES] = {0};
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_FILE_HEADER, CURSOR_FILE_NAME);
    file_header_encode(&(struct file_header){.kind = FILE_CURSORS,
                                             .compatible = FORMAT_COMPATIBLE,
                                             .incompatible = FORMAT_INCOMPATIBLE,
                                             .log_id = repair->inspection->log->log_id,
                                             .created_ns = clock_realtime_ns()},
                       bytes);
    memset(bytes + CURSOR_FILE_FIRST_SLOT, 0xff, CURSOR_SLOT_BYTES);
    if (!step)
        return;
    step->shown.file_bytes = missing ? 0 : FILE_HEADER_BYTES;
    step->creates = missing;
    repair_set_bytes(repair, step, 0, bytes, missing ? sizeof(bytes) : FILE_HEADER_BYTES);
    if (missing)
        repair_note(step, "the cursor file is missing: recreated empty; consumed entries are not freed until you run "
                          "`walrus cursor rm --damaged`");
    else
        repair_note(
            step,
            "damaged file header of the cursor file: rebuilt; the slots' checksums show that they belong to this log");
}

static bool has_note(const uint8_t *bytes, uint64_t slot_count)
{
    struct cursor_slot content;
    for (uint64_t slot = 0; slot < slot_count; slot++) {
        cursor_slot_decode(bytes + cursor_slot_place(slot), 0, slot, &content);
        if (content.noted)
            return true;
    }
    return false;
}

/* A damaged slot that is the topic's: it is seen to where the slots are. */
static bool has_lost_head_slot(const struct found_node *node)
{
    for (size_t i = 0; i < node->cursor_count; i++) {
        if (node->cursors[i].lost && node->cursors[i].record.group_id == CURSOR_GROUP_RETAINED)
            return true;
    }
    return false;
}

/* Topics of which the slot that says where they begin is gone without a trace get a new one; and one that is older than
 * the clean mark, which goes, is brought up to it. */
static void plan_lost_heads(struct repair *repair, uint64_t slot)
{
    const struct recovery *recovery = &repair->inspection->recovery;
    for (const struct found_node *node = recovery->nodes.first; node; node = node->next) {
        const struct found_cursor *head = recovery_cursor_of(node, CURSOR_GROUP_RETAINED);
        uint64_t said = head ? head->record.sequence : 0;
        if (!node->topic || node->deleted || (!node->begin.lost && said >= node->begin.sequence) ||
            has_lost_head_slot(node))
            continue;
        struct found_cursor cursor = {.record = {.topic_id = node->id, .group_id = CURSOR_GROUP_RETAINED}};
        if (head)
            cursor = *head;
        else
            cursor.slot = slot++;
        plan_lost_cursor(repair, node, &cursor);
        if (!node->trimmed) {
            repair_add_record(repair, &(struct catalog_record){.type = CATALOG_TOPIC_TRIMMED,
                                                               .node_id = node->id,
                                                               .time_ns = clock_realtime_ns()});
            repair->rewrites_catalog = true;
        }
    }
}

/* Where the record of the cursor file is lost, too, that a topic was trimmed tells that there was one. */
static bool has_lost_head(const struct recovery *recovery)
{
    for (const struct found_node *node = recovery->nodes.first; node; node = node->next) {
        if (node->topic && !node->deleted && node->begin.lost)
            return true;
    }
    return false;
}

enum walrus_code repair_plan_cursors(struct repair *repair, struct walrus_error *error)
{
    const struct recovery *recovery = &repair->inspection->recovery;
    uint64_t log_id = repair->inspection->log->log_id;
    uint8_t *bytes;
    uint64_t size;
    struct file_header header;
    const struct cursor_witness *witness = &recovery->mark.state.cursors;
    uint64_t least = cursor_slot_place(cursor_slots_believed(witness));
    enum walrus_code code = inspection_read_file(repair->inspection, CURSOR_FILE_NAME, least, &bytes, &size, error);
    if (code != WALRUS_OK)
        return code;
    if (!bytes) {
        if (recovery->cursors_on_record || witness->slots > 0 || repair->names_lost || has_lost_head(recovery))
            plan_cursor_header(repair, true);
        plan_lost_heads(repair, 1); /* behind the noted loss; now, since the clean mark may know them, and goes */
        return WALRUS_OK;
    }
    uint64_t slot_count = cursor_slots_to_judge(witness, size), used_end = 0;
    bool noted = has_note(bytes, slot_count), changed = inspection_cursors_changed(repair->inspection, bytes, size);
    bool holds = file_header_decode(bytes, FILE_CURSORS, &header) == FILE_HEADER_OK && header.log_id == log_id;
    if (!holds && (recovery->cursors_on_record || !bytes_are_zero(bytes, FILE_HEADER_BYTES)))
        plan_cursor_header(repair, false);
    for (uint64_t slot = 0; slot < slot_count; slot++) {
        struct cursor_slot content;
        const struct found_node *node = NULL;
        cursor_slot_decode(bytes + cursor_slot_place(slot), log_id, slot, &content);
        cursor_witness_judge(witness, changed, slot, &content);
        if (recovery_is_of_lost_group(recovery, &content.record)) {
            plan_unowned(repair, slot, noted);
            noted = true;
        } else if (content.state == CURSOR_SLOT_MENDED || content.state == CURSOR_SLOT_OLD) {
            plan_slot_anew(repair, slot, &content);
        } else if (content.state == CURSOR_SLOT_DAMAGED && !content.noted) {
            const struct found_cursor *cursor = lost_cursor_in(recovery, slot, &node);
            if (cursor)
                plan_lost_cursor(repair, node, cursor);
            else
                plan_unowned(repair, slot, noted);
            noted |= !cursor;
        }
        used_end = content.state == CURSOR_SLOT_BLANK ? used_end : slot + 1;
    }
    /* A group whose record is lost has its cursor in vain: what it had not read is kept by this. */
    if (repair->names_lost && !noted)
        plan_unowned(repair, used_end++, false);
    plan_lost_heads(repair, used_end);
    free(bytes);
    return WALRUS_OK;
}

/* ---- the clean mark ---- */

#define QUEUE_LOSS "; " QUEUE_FILE_NAME " has invalid records, so acknowledged entries may be delivered again"
#define NOTES_LOSS "; " NOTES_NAME " has invalid places, so repeats may be stored again"

/* Without the mark, the next open takes invalid records of these files for torn writes, and warns of nothing. */
static enum walrus_code describe_removal(struct repair *repair, struct repair_step *step, bool is_wrong,
                                         struct walrus_error *error)
{
    const uint64_t log_id = repair->inspection->log->log_id;
    uint64_t invalid_queue = 0;
    uint64_t invalid_notes = 0;
    enum walrus_code code = WALRUS_OK;
    if (!repair->erases_queue_damage) /* these two steps have their own warnings */
        code = queue_file_inspect(repair->io, log_id, &invalid_queue, error);
    if (code == WALRUS_OK && !repair->rewrites_notes)
        code = notes_inspect(repair->io, log_id, &invalid_notes, error);
    if (invalid_queue > 0 || invalid_notes > 0 || repair->rewrites_notes || repair->erases_queue_damage)
        repair_note(step, "the clean mark is removed%s%s", invalid_queue > 0 ? QUEUE_LOSS : "",
                    invalid_notes > 0 ? NOTES_LOSS : "");
    else
        repair_note(step, "the clean mark is %s: removed, which loses no data",
                    is_wrong ? "damaged or out of date" : "older than this repair");
    return code;
}

enum walrus_code repair_plan_mark(struct repair *repair, struct walrus_error *error)
{
    struct inspection *inspection = repair->inspection;
    struct walrus_inspect_summary before = inspection->summary;
    uint64_t size = 0;
    enum walrus_code code = inspect_mark(inspection, error);
    bool wrong = inspection->summary.damaged + inspection->summary.missing > before.damaged + before.missing ||
                 inspection->cursors_older; /* there is nothing better than what is there */
    if (code != WALRUS_OK || (!wrong && repair->step_count == 0))
        return code;
    int rc = repair_file_size(repair, MARK_NAME, &size);
    if (rc == -ENOENT)
        return WALRUS_OK;
    if (rc < 0)
        return error_system(error, rc, "open %s", MARK_NAME);
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_MARK, MARK_NAME);
    repair->removes_mark = true;
    if (!step)
        return WALRUS_OK;
    step->shown.file_bytes = size;
    return describe_removal(repair, step, wrong, error);
}

enum walrus_code repair_soil_mark(struct repair *repair, struct walrus_error *error)
{
    const struct recovery_mark *mark = &repair->inspection->recovery.mark;
    struct io_file *file = NULL;
    uint8_t bytes[MARK_STATE_BYTES];
    if (!mark->present)
        return WALRUS_OK;
    int rc = repair->io->ops->open(repair->io, MARK_NAME, 0, &file);
    if (rc == -ENOENT)
        return WALRUS_OK;
    if (rc == 0) {
        struct mark_state in_use = mark->state;
        in_use.clean = false;
        mark_state_encode(&in_use, repair->inspection->log->log_id, bytes);
        rc = io_full_write_bytes(file, bytes, sizeof(bytes), MARK_STATE_PLACE);
        if (rc == 0)
            rc = file->ops->sync(file);
        file->ops->close(file);
    }
    return rc < 0 ? error_system(error, rc, "write %s", MARK_NAME) : WALRUS_OK;
}
