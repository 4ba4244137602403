/* inspect_meta.c - inspecting what is not in segments: the catalogue and the cursors. */
#include "store/check/inspection.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/error.h"
#include "format/cursor_slot.h"
#include "format/file_header.h"
#include "store/check/which_log.h"

#define META_BYTES_MAX ((uint64_t)1 << 32)

enum walrus_code inspection_read_file(struct inspection *inspection, const char *name, uint64_t bytes_least,
                                      uint8_t **bytes, uint64_t *size, struct walrus_error *error)
{
    struct io_file *file = NULL;
    int rc = inspection->io->ops->open(inspection->io, name, IO_READ_ONLY, &file);
    *bytes = NULL;
    *size = 0;
    if (rc == -ENOENT)
        return WALRUS_OK;
    if (rc < 0)
        return error_system(error, rc, "open %s", name);
    rc = file->ops->size(file, size);
    if (rc == 0 && *size > META_BYTES_MAX)
        rc = -EFBIG;
    uint64_t padded = round_up(max_u64(*size, bytes_least), CURSOR_SLOT_BYTES) + CURSOR_SLOT_BYTES;
    *bytes = rc == 0 ? malloc(padded) : NULL;
    if (rc == 0)
        rc = *bytes ? io_read_padded(file, *bytes, padded, 0) : -ENOMEM;
    file->ops->close(file);
    if (rc < 0) {
        free(*bytes);
        *bytes = NULL;
        return error_system(error, rc, "read %s", name);
    }
    return WALRUS_OK;
}

/* ---- catalogue ---- */

static const char *record_kind_name(enum catalog_record_type type)
{
    static const char *const names[] = {
        [CATALOG_TOPIC_CREATED] = "topic created",
        [CATALOG_TOPIC_DELETED] = "topic deleted",
        [CATALOG_NAMESPACE_CREATED] = "namespace created",
        [CATALOG_NAMESPACE_REMOVED] = "namespace removed",
        [CATALOG_CHANGED] = "attributes changed",
        [CATALOG_SEGMENT_CREATED] = "segment file created",
        [CATALOG_SEGMENT_REMOVED] = "segment file removed",
        [CATALOG_CURSORS_CREATED] = "cursor file created",
        [CATALOG_JOURNAL_CREATED] = "journal created",
        [CATALOG_NAMES_WRITTEN] = "catalog rewritten",
        [CATALOG_GROUP_CREATED] = "group created",
        [CATALOG_GROUP_DELETED] = "group deleted",
        [CATALOG_GROUP_CHANGED] = "group changed",
        [CATALOG_LOG_CHANGED] = "log changed",
        [CATALOG_TOPIC_TRIMMED] = "topic trimmed",
        [CATALOG_ENTRIES_GONE] = "entries gone",
        [CATALOG_TOPIC_UNLINKED] = "topic unlinked",
        [CATALOG_TOPIC_RESTORED] = "topic restored or renamed",
        [CATALOG_NAME_LEFT] = "former name",
        [CATALOG_ENTRIES_UNREAD] = "entries deleted unread",
    };
    return (size_t)type < sizeof(names) / sizeof(names[0]) && names[type] ? names[type] : NULL;
}

static bool is_of_group(const struct catalog_record *record)
{
    return record->type >= CATALOG_GROUP_CREATED && record->type <= CATALOG_GROUP_CHANGED;
}

static void show_record(struct inspection *inspection, const struct catalog_record *record, uint64_t at, uint64_t bytes)
{
    struct walrus_item item = {.kind = WALRUS_ITEM_CATALOG,
                               .file = CATALOG_NAME,
                               .file_offset = at,
                               .file_bytes = bytes,
                               .segment = WALRUS_NOWHERE,
                               .time_ns = record->time_ns,
                               .sequence = record->number};
    const char *kind = record_kind_name(record->type);
    item.verdict = kind ? WALRUS_VERDICT_OK : WALRUS_VERDICT_UNKNOWN;
    bool misplaced = record->number < inspection->catalog_number;
    if (misplaced)
        item.verdict = WALRUS_VERDICT_DAMAGED;
    if (is_of_group(record)) {
        /* Before the record is taken: a deleted group still has its name. */
        struct group *group = group_table_find_id(log_groups(inspection->log), record->node_id);
        bool has_dead_letter = record->type == CATALOG_GROUP_CHANGED && record->name[0];
        const char *name = record->name[0] && !has_dead_letter ? record->name : group ? group->name : "?";
        inspection_note(&item, "%s: %.*s, number %" PRIu64 "%s%s%s", kind, 120, name, record->node_id,
                        record->is_temporary ? ", temporary" : "",
                        has_dead_letter ? ", dead-letter topic " : "", has_dead_letter ? record->name : "");
        if (group)
            group_release(group);
    } else if (record->has_undo) {
        inspection_note(&item, "%s: undo %" PRIu64 " ms, %" PRIu64 " bytes", kind, record->undo_ms, record->undo_bytes);
    } else {
        item.topic_id = record->node_id;
        item.topic_name = record->name[0] ? record->name : NULL;
        inspection_note(&item, "%s", kind ? kind : "record of an unknown type");
        if (kind && record->successor_id != 0)
            inspection_note(&item, "%s: replaced by topic %" PRIu64, kind, record->successor_id);
        if (kind && record->partitions > 0 && record->type != CATALOG_TOPIC_UNLINKED)
            inspection_note(&item, "%s: %" PRIu32 " partitions", kind, record->partitions);
    }
    if (misplaced)
        inspection_note(&item, "a record in the wrong place: its number is out of order");
    inspection_show(inspection, &item);
}

static void show_catalog_gap(struct inspection *inspection, uint64_t from, uint64_t to, enum walrus_verdict verdict)
{
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .file = CATALOG_NAME,
                               .file_offset = from,
                               .file_bytes = to - from,
                               .segment = WALRUS_NOWHERE,
                               .verdict = verdict};
    inspection_note(&item, "no valid catalog record");
    inspection_show(inspection, &item);
}

/* Each of them holds. */
static void show_other_records(struct inspection *inspection)
{
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = WALRUS_VERDICT_DAMAGED,
                               .file = CATALOG_NAME,
                               .file_offset = FILE_HEADER_BYTES,
                               .file_bytes = inspection->catalog_durable - FILE_HEADER_BYTES,
                               .segment = WALRUS_NOWHERE};
    inspection_note(&item, "the records do not match the clean mark: some are lost");
    inspection_show(inspection, &item);
}

/* Its records are read by the log's id, which other files tell as well: what else is damaged is to be shown, too. */
static bool find_catalog_header(struct inspection *inspection, struct file_header *header)
{
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = WALRUS_VERDICT_DAMAGED,
                               .file = CATALOG_NAME,
                               .file_bytes = FILE_HEADER_BYTES,
                               .segment = WALRUS_NOWHERE};
    *header = (struct file_header){
        .kind = FILE_CATALOG, .incompatible = FORMAT_METADATA | FORMAT_PACKS | FORMAT_RUNS,
        .log_id = which_log_by_files(inspection->io)};
    if (header->log_id == 0)
        return false;
    inspection_note(&item, "damaged file header");
    inspection_show(inspection, &item);
    return true;
}

enum walrus_code inspect_catalog(struct inspection *inspection, struct walrus_error *error)
{
    uint8_t *bytes;
    uint64_t size;
    struct file_header header;
    enum walrus_code code = inspection_read_file(inspection, CATALOG_NAME, FILE_HEADER_BYTES, &bytes, &size, error);
    if (code != WALRUS_OK)
        return code;
    if (!bytes) {
        bool has_catalog, has_others = false;
        (void)log_look_for_files(inspection->io, &has_catalog, &has_others);
        return has_others
                   ? error_set(error, WALRUS_E_DAMAGED, 0, "%s is missing, but other files of a log exist",
                               CATALOG_NAME)
                   : error_set(error, WALRUS_E_NOT_FOUND, 0, "there is no log in this directory (no %s)", CATALOG_NAME);
    }
    enum file_header_verdict verdict = file_header_decode(bytes, FILE_CATALOG, &header);
    if (verdict == FILE_HEADER_INVALID && find_catalog_header(inspection, &header))
        verdict = FILE_HEADER_OK;
    if (verdict != FILE_HEADER_OK) {
        free(bytes);
        return verdict == FILE_HEADER_VERSION
                   ? error_set(error, WALRUS_E_VERSION, 0,
                               "%s was written by a newer version of walrus; upgrade to use this log", CATALOG_NAME)
                   : error_set(error, WALRUS_E_DAMAGED, 0, "%s: damaged file header; run `walrus check --repair`",
                               CATALOG_NAME);
    }
    struct mark_summary said;
    const int marked = inspection->unlocked ? 0 : recovery_peek_mark(inspection->io, &said);
    if (marked < 0) {
        free(bytes);
        return error_system(error, marked, "read %s", MARK_NAME);
    }
    if (marked)
        inspection->catalog_durable = catalog_changed_before(bytes, size, &header, &said);
    inspection->log->log_id = header.log_id;
    /* For the searches after damage. */
    inspection->log->catalog.features = header.incompatible & (FORMAT_METADATA | FORMAT_PACKS | FORMAT_RUNS);
    size = round_up(size, 8); /* as catalog_open() */
    inspection->catalog_end = FILE_HEADER_BYTES;
    inspection->catalog_number = 1;
    uint64_t gap = 0;
    bool told = false;
    for (uint64_t at = FILE_HEADER_BYTES; code == WALRUS_OK && at + CATALOG_RECORD_HEADER <= size;) {
        struct catalog_record record;
        size_t taken = catalog_record_decode(bytes + at, (size_t)(size - at), header.log_id, &record);
        if (taken == 0) {
            gap = gap ? gap : at;
            at += 8;
            continue;
        }
        told |= gap && gap < inspection->catalog_durable;
        if (gap)
            show_catalog_gap(inspection, gap, at,
                             gap >= inspection->catalog_durable && catalog_gap_is_lost(bytes, gap, at, header.log_id)
                                 ? WALRUS_VERDICT_TORN
                                 : WALRUS_VERDICT_DAMAGED);
        gap = 0;
        show_record(inspection, &record, at, taken);
        code = recovery_take_record(&record, &inspection->recovery, error);
        at += taken;
        inspection->catalog_end = at;
        inspection->catalog_number = max_u64(inspection->catalog_number, record.number + 1);
    }
    if (gap && !bytes_are_zero(bytes + gap, (size_t)(size - gap)))
        show_catalog_gap(inspection, gap, size, WALRUS_VERDICT_TORN);
    if (!told && inspection->catalog_end >= inspection->catalog_durable && inspection->catalog_durable > 0)
        show_other_records(inspection);
    inspection->recovery.highest_recorded_id = inspection->recovery.highest_id;
    free(bytes);
    return code;
}

/* ---- cursors ---- */

static const char *topic_name_of(struct inspection *inspection, uint64_t id)
{
    struct found_node *node = recovery_find_node(&inspection->recovery, id);
    return node && node->record.name[0] ? node->record.name : NULL;
}

static void note_cursor(struct inspection *inspection, struct walrus_item *item, const struct cursor_slot *content)
{
    const struct cursor_record *record = &content->record;
    bool is_head = record->group_id == CURSOR_GROUP_RETAINED;
    struct group *group = is_head ? NULL : group_table_find_id(log_groups(inspection->log), record->group_id);
    const char *state = content->state == CURSOR_SLOT_MENDED ? "; one bit of it is wrong"
                        : content->state == CURSOR_SLOT_OLD
                            ? "; the other copy is damaged and may be newer: entries may be delivered again"
                        : content->torn ? "; the other copy is not valid"
                                        : "";
    item->verdict = content->state != CURSOR_SLOT_VALID ? WALRUS_VERDICT_DAMAGED
                    : content->torn                     ? WALRUS_VERDICT_TORN
                                                        : WALRUS_VERDICT_OK;
    if (group)
        inspection_note(item, "group %.*s, generation %" PRIu64 "%s", 120, group->name, record->generation, state);
    else
        inspection_note(item, "first retained entry, generation %" PRIu64 "%s", record->generation, state);
    if (group)
        group_release(group);
}

static void note_lost(struct inspection *inspection, struct walrus_item *item, const struct found_cursor *cursor,
                      bool owned, bool noted)
{
    struct group *group = owned ? group_table_find_id(log_groups(inspection->log), cursor->record.group_id) : NULL;
    item->verdict = WALRUS_VERDICT_DAMAGED;
    if (group)
        inspection_note(item,
                        "neither copy of the cursor is valid; it seems to belong to group %.*s; consumed entries of "
                        "its topic are not freed",
                        60, group->name);
    else if (owned)
        inspection_note(item, "neither copy is valid; it seems to hold the topic's first retained entry");
    else
        inspection_note(item,
                        "neither copy of the cursor is valid and its topic is unknown; consumed entries are not freed");
    if (noted) {
        item->verdict = WALRUS_VERDICT_GONE;
        inspection_note(item,
                        "cursors were lost; consumed entries are not freed until you run `walrus cursor rm --damaged`");
    }
    if (group)
        group_release(group);
}

/* By its own checksum each of them holds. */
static void show_older_slots(struct inspection *inspection)
{
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = WALRUS_VERDICT_DAMAGED,
                               .file = CURSOR_FILE_NAME,
                               .file_offset = CURSOR_FILE_FIRST_SLOT,
                               .file_bytes = inspection->recovery.mark.state.cursors.slots * CURSOR_SLOT_BYTES,
                               .segment = WALRUS_NOWHERE};
    inspection_note(&item,
                    "changed since the log was closed: some cursors may be older, so entries may be delivered again");
    inspection_show(inspection, &item);
}

static enum walrus_code show_slot(struct inspection *inspection, uint64_t slot, const struct cursor_slot *content,
                                  struct walrus_error *error)
{
    bool of_lost_group = recovery_is_of_lost_group(&inspection->recovery, &content->record);
    bool is_lost = content->state == CURSOR_SLOT_DAMAGED || of_lost_group;
    struct found_cursor cursor = {.slot = slot, .torn = content->torn, .record = content->record};
    bool used = false;
    enum walrus_code code = is_lost
                                ? recovery_keep_lost_cursor(&inspection->recovery, slot, content, &cursor, &used, error)
                                : recovery_keep_cursor(&inspection->recovery, &cursor, &used, error);
    if (code != WALRUS_OK || (!used && !is_lost))
        return code; /* free */
    uint64_t topic_id = used ? cursor.record.topic_id : 0;
    struct walrus_item item = {.kind = WALRUS_ITEM_CURSOR,
                               .file = CURSOR_FILE_NAME,
                               .file_offset = cursor_slot_place(slot),
                               .file_bytes = CURSOR_SLOT_BYTES,
                               .segment = WALRUS_NOWHERE,
                               .topic_id = topic_id,
                               .topic_name = topic_name_of(inspection, topic_id),
                               .sequence = cursor.record.sequence,
                               .offset = cursor.record.offset,
                               .time_ns = cursor.record.time_ns};
    if (of_lost_group)
        inspection_note(
            &item, "a cursor of group number %" PRIu64 ", whose catalog record is lost; consumed entries are not freed",
            content->record.group_id);
    else if (is_lost)
        note_lost(inspection, &item, &cursor, used, content->noted);
    else
        note_cursor(inspection, &item, content);
    if (used && cursor.record.group_id == CURSOR_GROUP_RETAINED)
        item.kind = WALRUS_ITEM_HEAD;
    inspection->cursors_told |= item.verdict == WALRUS_VERDICT_DAMAGED;
    inspection_show(inspection, &item);
    return code;
}

static void inspect_cursor_header(struct inspection *inspection, const uint8_t *bytes)
{
    struct file_header header;
    enum file_header_verdict verdict = file_header_decode(bytes, FILE_CURSORS, &header);
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = WALRUS_VERDICT_DAMAGED,
                               .file = CURSOR_FILE_NAME,
                               .file_bytes = FILE_HEADER_BYTES,
                               .segment = WALRUS_NOWHERE};
    inspection_note(&item, "damaged file header");
    if (verdict == FILE_HEADER_VERSION) {
        item.verdict = WALRUS_VERDICT_UNKNOWN;
        inspection_note(&item, "written by a newer version");
    } else if (verdict == FILE_HEADER_OK && header.log_id != inspection->log->log_id) {
        inspection_note(&item, "file header from another log");
    } else if (verdict == FILE_HEADER_OK || (!inspection->recovery.cursors_on_record && file_header_is_torn(bytes))) {
        return; /* torn: what a crash leaves before the file counts */
    }
    inspection_show(inspection, &item);
}

bool inspection_cursors_changed(const struct inspection *inspection, const uint8_t *bytes, uint64_t size)
{
    const struct mark_state *mark = &inspection->recovery.mark.state;
    struct cursor_witness now = {0};
    if (!mark->clean)
        return cursor_witness_misses(&mark->cursors, size);
    (void)cursor_witness_add(&now, bytes + CURSOR_FILE_FIRST_SLOT,
                             (size_t)min_u64(mark->cursors.slots, cursor_slots_in(size)));
    return now.slots != mark->cursors.slots || now.crc != mark->cursors.crc;
}

enum walrus_code inspect_cursors(struct inspection *inspection, struct walrus_error *error)
{
    uint8_t *bytes;
    uint64_t size;
    const struct mark_state *mark = &inspection->recovery.mark.state;
    bool was_there = inspection->recovery.cursors_on_record || mark->cursors.slots > 0;
    uint64_t least = cursor_slot_place(cursor_slots_believed(&mark->cursors));
    enum walrus_code code = inspection_read_file(inspection, CURSOR_FILE_NAME, least, &bytes, &size, error);
    if (code == WALRUS_OK && !bytes && was_there)
        inspection_show_missing(inspection, CURSOR_FILE_NAME, WALRUS_NOWHERE);
    if (code != WALRUS_OK || !bytes)
        return code;
    inspect_cursor_header(inspection, bytes);
    bool changed = inspection_cursors_changed(inspection, bytes, size);
    uint64_t slot_count = cursor_slots_to_judge(&mark->cursors, size);
    /* Whose a damaged slot may be is told by whose the others are: those come first. */
    for (unsigned round = 0; round < 2; round++) {
        for (uint64_t slot = 0; code == WALRUS_OK && slot < slot_count; slot++) {
            struct cursor_slot content;
            cursor_slot_decode(bytes + cursor_slot_place(slot), inspection->log->log_id, slot, &content);
            cursor_witness_judge(&mark->cursors, changed, slot, &content);
            if (content.state != CURSOR_SLOT_BLANK && (content.state == CURSOR_SLOT_DAMAGED) == (round == 1))
                code = show_slot(inspection, slot, &content, error);
        }
    }
    inspection->cursors_older = changed && !inspection->cursors_told;
    if (code == WALRUS_OK && inspection->cursors_older)
        show_older_slots(inspection);
    free(bytes);
    return code;
}
