/*
 * inspect.c - every item of a log with a verdict, in the order of the bytes.
 *
 * Where each topic ends is decided by recovery's own walk, so that inspection and recovery never differ about what is
 * torn and what is damaged.
 */
#include "store/check/inspect.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/error.h"
#include "store/consume/acknowledged_file.h"
#include "store/check/inspection.h"
#include "store/topic/former_names.h"

void inspection_show(struct inspection *inspection, const struct walrus_item *item)
{
    struct walrus_inspect_summary *summary = &inspection->summary;
    uint64_t *counters[] = {
        [WALRUS_VERDICT_TORN] = &summary->torn,
        [WALRUS_VERDICT_UNCOMMITTED] = &summary->uncommitted,
        [WALRUS_VERDICT_SUPERSEDED] = &summary->superseded,
        [WALRUS_VERDICT_DAMAGED] = &summary->damaged,
        [WALRUS_VERDICT_MISSING] = &summary->missing,
        [WALRUS_VERDICT_UNKNOWN] = &summary->unknown,
        [WALRUS_VERDICT_TRIMMED] = &summary->trimmed,
        [WALRUS_VERDICT_GONE] = &summary->gone,
    };
    if (item->verdict != WALRUS_VERDICT_OK)
        (*counters[item->verdict])++;
    summary->segments += item->kind == WALRUS_ITEM_SEGMENT;
    summary->blocks += item->kind == WALRUS_ITEM_BLOCK;
    summary->cursors += item->kind == WALRUS_ITEM_CURSOR;
    if (item->kind == WALRUS_ITEM_ENTRY && item->verdict == WALRUS_VERDICT_OK) {
        summary->entries++;
        summary->payload_bytes += item->payload_bytes;
    }
    if (inspection->visit && !inspection->stopped)
        inspection->stopped = inspection->visit(item, inspection->context) != 0;
}

void inspection_note(struct walrus_item *item, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(item->note, sizeof(item->note), format, args);
    va_end(args);
}

/* A file that is on record and not there. */
void inspection_show_missing(struct inspection *inspection, const char *file, uint64_t segment)
{
    struct walrus_item item = {
        .kind = WALRUS_ITEM_GAP, .verdict = WALRUS_VERDICT_MISSING, .file = file, .segment = segment};
    inspection_note(&item, "the file is missing");
    inspection_show(inspection, &item);
}

static int by_place(const void *a, const void *b)
{
    const struct placed_block *x = a, *y = b;
    if (x->block->segment->id != y->block->segment->id)
        return x->block->segment->id < y->block->segment->id ? -1 : 1;
    return (x->block->segment_offset > y->block->segment_offset) -
           (x->block->segment_offset < y->block->segment_offset);
}

static struct walrus_item missing_item(enum walrus_item_kind kind, const char *file, const struct found_node *node,
                                       uint64_t sequence)
{
    return (struct walrus_item){.kind = kind,
                                .verdict = WALRUS_VERDICT_MISSING,
                                .file = file,
                                .segment = WALRUS_NOWHERE,
                                .topic_id = node->id,
                                .topic_name = node->record.name,
                                .sequence = sequence};
}

/* A cursor never passes what is durable: where it stands behind its topic's end, entries are gone. */
static void check_cursors(struct inspection *inspection, const struct found_node *node, uint64_t end)
{
    const struct found_cursor *farthest = recovery_farthest_cursor(node);
    if (!farthest || farthest->record.sequence <= end)
        return;
    struct walrus_item item = missing_item(WALRUS_ITEM_GAP, CURSOR_FILE_NAME, node, end);
    item.file_offset = cursor_slot_place(farthest->slot);
    inspection_note(&item, "entries %" PRIu64 " to %" PRIu64 " were %s but are missing", end,
                    farthest->record.sequence - 1,
                    farthest->record.group_id == CURSOR_GROUP_RETAINED ? "trimmed" : "consumed");
    inspection_show(inspection, &item);
}

static void check_batches(struct inspection *inspection, const struct found_node *node, uint64_t end)
{
    if (node->lost_part_end <= end)
        return;
    struct walrus_item item = missing_item(WALRUS_ITEM_GAP, CATALOG_NAME, node, end);
    inspection_note(&item, "entries %" PRIu64 " to %" PRIu64 " are missing; other topics have the rest of their batches",
                    end, node->lost_part_end - 1);
    inspection_show(inspection, &item);
}

static void show_lost_begin(struct inspection *inspection, const struct found_node *node)
{
    struct walrus_item item = missing_item(WALRUS_ITEM_HEAD, CURSOR_FILE_NAME, node, node->begin.sequence);
    inspection_note(&item, "the topic's first sequence is lost; trimmed entries may reappear");
    inspection_show(inspection, &item);
}

/* Likewise where entries that are on record as gone stand behind it. */
static void check_end(struct inspection *inspection, const struct found_node *node, uint64_t end)
{
    const struct entry_gap *last = node->gaps.count > 0 ? &node->gaps.items[node->gaps.count - 1] : NULL;
    check_cursors(inspection, node, end);
    check_batches(inspection, node, end);
    if (!last || last->next_sequence <= end)
        return;
    struct walrus_item item = missing_item(WALRUS_ITEM_GAP, CATALOG_NAME, node, end);
    inspection_note(&item, "entries %" PRIu64 " to %" PRIu64 " are missing, before entries that a repair gave up", end,
                    last->first_sequence - 1);
    inspection_show(inspection, &item);
}

/* Decides where each topic begins and ends, as recovery does. */
enum walrus_code inspection_find_ends(struct inspection *inspection, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (struct found_node *node = inspection->recovery.nodes.first; node; node = node->next) {
        bool unknown = node->block_count == 0 && node->cursor_count == 0 && node->gaps.count == 0 &&
                       !recovery_marked_topic(&inspection->recovery, node->id);
        if (!node->is_topic || node->record.name[0] == '\0')
            continue; /* neither its creation nor a block of it is left */
        if (code != WALRUS_OK || node->deleted || (unknown && !node->trimmed))
            continue;
        uint8_t framing = node->record.framing <= WALRUS_FRAMING_NUL ? node->record.framing : 0;
        node->topic = topic_create(inspection->log, node->id, node->record.name, (enum walrus_framing)framing);
        if (!node->topic)
            return error_set(error, WALRUS_E_NO_MEMORY, 0, "inspection: out of memory");
        code = recovery_walk(&inspection->recovery, node, error);
    }
    return code == WALRUS_OK ? recovery_settle_batches(&inspection->recovery, error) : code;
}

uint64_t inspection_end_sequence(const struct found_node *node)
{
    return max_u64(recovery_end(node).sequence, recovery_packed_end(node).sequence);
}

const struct found_block *inspection_counted_twin(const struct inspection *inspection, const struct found_block *twin,
                                                  struct found_node **owner)
{
    for (struct found_node *node = inspection->recovery.nodes.first; node; node = node->next) {
        for (size_t i = 0; i < node->block_count + node->aside_count; i++) {
            const struct found_block *block = &node->blocks[i];
            if (block->had_twin && block->index == twin->index && block->seed == twin->seed) {
                *owner = node;
                return block;
            }
        }
    }
    return NULL;
}

/* Lists all blocks with what their topics' ends mean for them. */
static void place_blocks(struct inspection *inspection, struct placed_block *placed, size_t *count)
{
    for (struct found_node *node = inspection->recovery.nodes.first; node; node = node->next) {
        if (node->is_topic && !node->deleted)
            inspection->summary.topics++;
        uint64_t end = node->topic ? recovery_end(node).sequence : 0;
        if (node->begin.lost)
            show_lost_begin(inspection, node);
        if (!node->deleted)
            check_end(inspection, node, node->topic ? inspection_end_sequence(node) : 0);
        for (size_t i = 0; i < node->block_count + node->aside_count; i++)
            placed[(*count)++] = (struct placed_block){
                .block = &node->blocks[i],
                .node = node,
                .limit = i + 1 < node->block_count ? node->blocks[i + 1].first_sequence : UINT64_MAX,
                .first = i == 0,
                .end = end,
            };
    }
    for (size_t i = 0; i < inspection->recovery.packs.twin_count; i++) {
        struct placed_block twin = {.block = &inspection->recovery.packs.twins[i], .is_twin = true};
        if (inspection_counted_twin(inspection, twin.block, &twin.node))
            placed[(*count)++] = twin;
    }
}

/* Whether the damaged header is that of a pack, which reports it as its own fault. */
static bool is_header_of_pack(const struct recovery *recovery, const struct bad_place *bad)
{
    for (const struct found_node *node = recovery->nodes.first; node; node = node->next) {
        for (size_t i = 0; i < node->block_count && !node->deleted; i++) {
            const struct found_block *block = &node->blocks[i];
            if (block->segment->id == bad->segment_id && block->segment_offset == bad->segment_offset)
                return block->lacks_header && !pack_is_spent(node, block);
        }
    }
    return false;
}

static void show_bad_places(struct inspection *inspection, const struct segment *segment, const char *file)
{
    for (size_t i = 0; i < inspection->recovery.bad_place_count; i++) {
        const struct bad_place *bad = &inspection->recovery.bad_places[i];
        if (bad->segment_id != segment->id || is_header_of_pack(&inspection->recovery, bad))
            continue;
        struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                                   .verdict = WALRUS_VERDICT_DAMAGED,
                                   .file = file,
                                   .file_offset = bad->segment_offset,
                                   .segment = segment->id};
        inspection_note(&item, "%s",
                        bad->segment_offset == 0 ? "damaged file header"
                                                 : "damaged block header: its entries cannot be found");
        inspection_show(inspection, &item);
    }
}

static enum walrus_code inspect_segments(struct inspection *inspection, struct walrus_error *error)
{
    struct segment_set *segments = &inspection->log->segments;
    size_t total = inspection->recovery.packs.twin_count, count = 0;
    enum walrus_code code = inspection_find_ends(inspection, error);
    if (code != WALRUS_OK)
        return code;
    for (struct found_node *node = inspection->recovery.nodes.first; node; node = node->next) {
        total += node->block_count + node->aside_count;
    }
    struct placed_block *placed = calloc(total + 1, sizeof(*placed));
    if (!placed)
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "inspection: out of memory");
    place_blocks(inspection, placed, &count);
    qsort(placed, count, sizeof(*placed), by_place);
    size_t at = 0;
    for (size_t i = 0; code == WALRUS_OK && i < segments->count && !inspection->stopped; i++) {
        struct segment *segment = segments->segments[i];
        char file[SEGMENT_NAME_BYTES];
        segment_name(segment->id, file);
        struct walrus_item item = {.kind = WALRUS_ITEM_SEGMENT, .file = file, .segment = segment->id};
        (void)segment->file->ops->size(segment->file, &item.file_bytes);
        inspection_show(inspection, &item);
        show_bad_places(inspection, segment, file);
        for (; code == WALRUS_OK && at < count && placed[at].block->segment == segment && !inspection->stopped; at++)
            code = inspect_block(inspection, &placed[at], file, error);
    }
    free(placed);
    for (size_t i = 0; i < inspection->recovery.expected_segment_count; i++) {
        const struct expected_segment *expected = &inspection->recovery.expected_segments[i];
        char file[SEGMENT_NAME_BYTES];
        if (expected->settled)
            continue;
        segment_name(expected->id, file);
        inspection_show_missing(inspection, file, expected->id);
    }
    return code;
}

enum walrus_code inspection_read_journal(struct inspection *inspection, struct walrus_error *error)
{
    struct journal_contents *journal = &inspection->recovery.journal;
    int rc = inspection->unlocked ? 0 : journal_contents_read(inspection->io, journal);
    if (rc == -ENOTSUP)
        return error_set(error, WALRUS_E_VERSION, 0,
                         "%s was written by a newer version of walrus; upgrade to use this log", JOURNAL_NAME);
    return rc < 0 ? error_system(error, rc, "read %s", JOURNAL_NAME) : WALRUS_OK;
}

/* Call it when the segment files are open, because their sizes may show damage in the journal. */
static void show_journal_damage(struct inspection *inspection)
{
    const struct journal_damage *damage = &inspection->recovery.journal.damage;
    if (!damage->what)
        return;
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = WALRUS_VERDICT_DAMAGED,
                               .file = JOURNAL_NAME,
                               .file_offset = damage->at,
                               .segment = WALRUS_NOWHERE};
    inspection_note(&item, "%s", damage->what);
    inspection_show(inspection, &item);
}

bool inspection_misses_journal(const struct inspection *inspection)
{
    return inspection->recovery.journal_on_record && !inspection->recovery.journal.there && !inspection->mark_clean &&
           !inspection->unlocked;
}

enum walrus_code inspection_gather(struct inspection *inspection, struct walrus_error *error)
{
    enum walrus_code code = inspection_read_journal(inspection, error);
    if (code == WALRUS_OK)
        code = inspect_catalog(inspection, error);
    /* The blocks before the cursors: a topic may be known by its blocks only. */
    if (code == WALRUS_OK)
        code = recovery_find_blocks(&inspection->recovery, error);
    show_journal_damage(inspection);
    /* Of a live log the mark may be newer than what was read. */
    if (code == WALRUS_OK && !inspection->unlocked)
        code = inspection_load_witness(inspection, error);
    if (code == WALRUS_OK && inspection_misses_journal(inspection))
        inspection_show_missing(inspection, JOURNAL_NAME, WALRUS_NOWHERE);
    return code == WALRUS_OK ? inspect_cursors(inspection, error) : code;
}

static enum walrus_code run(struct inspection *inspection, struct walrus_error *error)
{
    enum walrus_code code = inspection_gather(inspection, error);
    if (code == WALRUS_OK)
        code = acknowledged_file_check(inspection->io, error);
    if (code == WALRUS_OK)
        code = inspect_segments(inspection, error);
    return code == WALRUS_OK && !inspection->unlocked ? inspect_mark(inspection, error) : code;
}

#define LOCK_WAIT_MS                                                                                                   \
    1000u /* as walrus_open() does unless told: whoever unmounts and then checks meets a daemon that ends */

enum walrus_code inspection_lock(struct io *io, struct walrus_error *error)
{
    return log_lock(io, false, LOCK_WAIT_MS, error);
}

enum walrus_code inspection_begin(struct inspection *inspection, struct io *io, struct walrus_error *error)
{
    *inspection = (struct inspection){.io = io};
    struct walrus_log *log = log_allocate();
    inspection->recovery = (struct recovery){.log = log, .read_only = true};
    recovery_init_windows(&inspection->recovery);
    if (!log)
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "inspection: out of memory");
    log->io = log->small_io = io;
    segment_set_init(&log->segments, io, UINT64_MAX, &log->syncs, NULL);
    enum walrus_code code = group_table_init(log_groups(log), error);
    if (code == WALRUS_OK) {
        frame_cache_init(&log->frames);
        inspection->log = log;
        return WALRUS_OK;
    }
    segment_set_fini(&log->segments);
    free(log);
    return code;
}

void inspection_end(struct inspection *inspection)
{
    for (struct found_node *node = inspection->recovery.nodes.first; node; node = node->next) {
        if (node->topic)
            topic_release(node->topic);
    }
    if (inspection->log) {
        former_names_fini(&inspection->log->names);
        group_table_fini(log_groups(inspection->log));
        segment_set_fini(&inspection->log->segments);
        frame_cache_fini(&inspection->log->frames);
    }
    free(inspection->payload);
    recovery_fini(&inspection->recovery);
    free(inspection->window.bytes);
    free(inspection->log);
}

enum walrus_code inspect_on(struct io *io, unsigned flags, int (*visit)(const struct walrus_item *item, void *context),
                            void *context, struct walrus_inspect_summary *summary, struct walrus_error *error)
{
    struct inspection inspection;
    bool held = (flags & INSPECT_LOCK_HELD) != 0, unlocked = (flags & WALRUS_INSPECT_UNLOCKED) != 0 && !held;
    enum walrus_code code = held || unlocked ? WALRUS_OK : inspection_lock(io, error);
    if (code != WALRUS_OK)
        return code;
    code = inspection_begin(&inspection, io, error);
    inspection.visit = visit;
    inspection.context = context;
    inspection.unlocked = unlocked;
    if (code == WALRUS_OK)
        code = run(&inspection, error);
    inspection_end(&inspection);
    if (code == WALRUS_OK && summary)
        *summary = inspection.summary;
    return code;
}
