/* recovery_catalog.c - step 1 of recovery: what the catalog's records say. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/error.h"
#include "format/name.h"
#include "store/consume/group_table.h"
#include "store/log/recovery.h"
#include "store/topic/former_names.h"
#include "store/topic/log_settings.h"

/* Where the id stands among the expected ones, or would. */
static size_t place_of_segment(const struct recovery *recovery, uint64_t id)
{
    return LOWER_BOUND(i, recovery->expected_segment_count, recovery->expected_segments[i].id < id);
}

bool recovery_expect_segment(struct recovery *recovery, uint64_t id)
{
    size_t count = recovery->expected_segment_count;
    if (!ARRAY_RESERVE(&recovery->expected_segments, &recovery->expected_segment_capacity, count + 1))
        return false;
    struct expected_segment *segments = recovery->expected_segments;
    size_t at = place_of_segment(recovery, id); /* at the end, but for damage: numbers grow */
    memmove(&segments[at + 1], &segments[at], (count - at) * sizeof(*segments));
    segments[at] = (struct expected_segment){.id = id};
    recovery->expected_segment_count++;
    segment_set_note_number(&recovery->log->segments, id); /* also where the file is gone */
    return true;
}

bool recovery_found_segment(struct recovery *recovery, uint64_t id)
{
    bool expected = false;
    for (size_t i = place_of_segment(recovery, id); i < recovery->expected_segment_count; i++) {
        struct expected_segment *segment = &recovery->expected_segments[i];
        if (segment->id != id)
            break;
        expected = expected || !segment->settled;
        segment->settled = true;
    }
    return expected;
}

bool recovery_misses_segment(const struct recovery *recovery, uint64_t id)
{
    size_t i = place_of_segment(recovery, id);
    return i < recovery->expected_segment_count && recovery->expected_segments[i].id == id &&
           !recovery->expected_segments[i].settled;
}

static enum walrus_code take_group(struct recovery *recovery, const struct catalog_record *record,
                                   struct walrus_error *error)
{
    bool odd;
    recovery->highest_id = max_u64(recovery->highest_id, record->node_id);
    enum walrus_code code =
        group_table_take_record(log_groups(recovery->log), record, &recovery->dead_records, &odd, error);
    if (code == WALRUS_OK && odd)
        recovery_note(recovery, &recovery->log->findings.damages,
                      "catalog: record %" PRIu64 " creates an invalid or duplicate group", record->number);
    return code;
}

/* False when out of memory. */
static bool take_settings(struct found_node *node, const struct catalog_record *record)
{
    struct node_record *into = &node->record;
    /* A record that damage has put after a newer one must not bring older settings back. */
    if (record->number < node->settings_number)
        return true;
    node->settings_number = record->number;
    into->mode = record->mode;
    into->uid = record->uid;
    into->gid = record->gid;
    into->framing = record->framing;
    into->is_framing_guessed = record->is_framing_guessed;
    into->drops_unfinished = record->drops_unfinished;
    into->unique_ms = record->unique_ms;
    into->partitions = record->partitions;
    into->sync_mode = record->sync_mode;
    into->sync_interval_ms = record->sync_interval_ms;
    into->retention_mode = record->retention_mode;
    into->retention_limit = record->retention_limit;
    into->retention_bytes = record->retention_bytes;
    into->total_bytes = record->total_bytes;
    free(into->annotation);
    into->annotation = record->annotation[0] ? strdup(record->annotation) : NULL;
    into->queue = record->queue;
    free(into->dead_letter);
    into->dead_letter = record->dead_letter[0] ? strdup(record->dead_letter) : nullptr;
    return (into->annotation || !record->annotation[0]) && (into->dead_letter || !record->dead_letter[0]);
}

/* False when out of memory. */
static bool take_gap(struct found_node *node, const struct entry_gap *gap)
{
    bool possible = gap->first_sequence <= gap->next_sequence && gap->first_offset <= gap->next_offset &&
                    gap->next_sequence < (UINT64_C(1) << 62) && gap->next_offset < (UINT64_C(1) << 62);
    return !possible || gaps_add(&node->gaps, gap);
}

/* False when out of memory. */
static bool take_link(struct recovery *recovery, struct found_node *node, const struct catalog_record *record)
{
    recovery->has_unlinks = true;
    /* An older record that damage has put after an unlink must not undo it. */
    if (record->number < node->unlink.record_number)
        return true;
    if (record->type == CATALOG_TOPIC_UNLINKED) {
        node->unlink = (struct found_unlink){.record_number = record->number,
                                             .time_ns = record->time_ns,
                                             .parent = {record->mode & 07777, record->uid, record->gid},
                                             .held = record->held != 0,
                                             .partitions = record->partitions,
                                             .namespace_ns = record->namespace_ns};
        if (record->retention_mode <= WALRUS_RETAIN_AGE)
            node->unlink.inherited =
                (struct walrus_directory_settings){.retention = {record->retention_mode, record->retention_limit},
                                                   .retention_bytes = record->retention_bytes,
                                                   .total_bytes = record->total_bytes,
                                                   .retention_directory = record->retention_directory};
        return true;
    }
    node->unlink = (struct found_unlink){0};
    recovery->dead_records += 2;
    return name_check(record->name) != NAME_OK || recovery_name_node(node, record->name);
}

/* The namespace that the record of a split creates above its topic (split.c). False when out of memory. */
static bool take_split(struct recovery *recovery, const struct catalog_record *record)
{
    char name[sizeof(record->name)];
    const char *slash = strrchr(record->name, '/');
    if (record->type != CATALOG_TOPIC_RESTORED || record->namespace_id <= ROOT_NODE_ID || !slash ||
        name_check(record->name) != NAME_OK || recovery_find_node(recovery, record->namespace_id))
        return true;
    struct found_node *node = recovery_node(recovery, record->namespace_id);
    if (!node)
        return false;
    node->in_catalog = node->has_created = true;
    node->record.time_ns = record->time_ns;
    snprintf(name, sizeof(name), "%.*s", (int)(slash - record->name), record->name);
    return take_settings(node, record) && recovery_name_node(node, name);
}

/* The rename that is part of the removal of a replaced topic (rename.c). False when out of memory. */
static bool take_successor(struct recovery *recovery, const struct catalog_record *removal)
{
    struct catalog_record rename;
    if (!catalog_record_get_rename(removal, &rename) || rename.node_id <= ROOT_NODE_ID)
        return true;
    struct found_node *node = recovery_node(recovery, rename.node_id);
    if (!node)
        return false;
    /* A deletion counts even if damage has put it after newer records, but it must not undo a later rename. */
    if (rename.named_ns < node->record.named_ns)
        return true;
    node->record.named_ns = rename.named_ns;
    return take_link(recovery, node, &rename);
}

enum walrus_code recovery_take_record(const struct catalog_record *record, void *context, struct walrus_error *error)
{
    struct recovery *recovery = context;
    recovery->record_count++;
    switch (record->type) {
    case CATALOG_SEGMENT_CREATED:
        return recovery_expect_segment(recovery, record->node_id) ? WALRUS_OK
                                                                  : error_system(error, -ENOMEM, "recovery");
    case CATALOG_SEGMENT_REMOVED:
        recovery_found_segment(recovery, record->node_id);
        /*
         * The record of the file's creation was not synced at once, and may be lost. Its number must still not be used
         * again.
         */
        segment_set_note_number(&recovery->log->segments, record->node_id);
        recovery->dead_records += 2;
        return WALRUS_OK;
    case CATALOG_CURSORS_CREATED:
        recovery->cursors_on_record = true;
        return WALRUS_OK;
    case CATALOG_JOURNAL_CREATED:
        recovery->journal_on_record = true;
        return WALRUS_OK;
    case CATALOG_NAMES_WRITTEN:
        recovery->settled_id = max_u64(recovery->settled_id, record->node_id);
        recovery->highest_id = max_u64(recovery->highest_id, record->node_id);
        return WALRUS_OK;
    case CATALOG_LOG_CHANGED:
        recovery->stored_retention = (struct walrus_retention){record->retention_mode, record->retention_limit};
        recovery->stored_total_bytes = record->total_bytes;
        if (record->compression != 0)
            log_take_compression(recovery->log, record->compression);
        if (record->has_undo)
            log_take_undo(recovery->log, &(struct walrus_undo_settings){record->undo_ms, record->undo_bytes});
        recovery->dead_records++;
        return WALRUS_OK;
    case CATALOG_GROUP_CREATED:
    case CATALOG_GROUP_DELETED:
    case CATALOG_GROUP_CHANGED:
        return take_group(recovery, record, error);
    default:
        break;
    }
    if (record->node_id == ROOT_NODE_ID) {
        if (record->type == CATALOG_CHANGED) {
            recovery->root = (struct walrus_attributes){record->mode, record->uid, record->gid};
            recovery->dead_records += recovery->root_changed;
            recovery->root_changed = true;
        }
        return WALRUS_OK;
    }
    if (record->node_id == 0)
        return WALRUS_OK;
    struct found_node *node = recovery_node(recovery, record->node_id);
    if (!node || !take_successor(recovery, record))
        return error_system(error, -ENOMEM, "recovery");
    if (record->type == CATALOG_NAME_LEFT || record->type == CATALOG_ENTRIES_UNREAD)
        return former_names_take_record(&recovery->log->names, &node->turns, record)
                   ? WALRUS_OK
                   : error_system(error, -ENOMEM, "recovery");
    node->record.named_ns = max_u64(node->record.named_ns, record->named_ns);
    if (record->type == CATALOG_TOPIC_UNLINKED || record->type == CATALOG_TOPIC_RESTORED)
        return take_link(recovery, node, record) && take_split(recovery, record)
                   ? WALRUS_OK
                   : error_system(error, -ENOMEM, "recovery");
    /* Those two say nothing of owner and mode. */
    if (record->type != CATALOG_TOPIC_TRIMMED && record->type != CATALOG_ENTRIES_GONE)
        node->in_catalog = true;
    switch (record->type) {
    case CATALOG_TOPIC_CREATED:
    case CATALOG_NAMESPACE_CREATED:
        if (name_check(record->name) != NAME_OK) {
            recovery_note(recovery, &recovery->log->findings.damages, "catalog: record %" PRIu64 " has an invalid name",
                          record->number);
            break;
        }
        node->is_topic = record->type == CATALOG_TOPIC_CREATED;
        node->has_created = true;
        node->record.time_ns = record->time_ns;
        if (!take_settings(node, record))
            return error_system(error, -ENOMEM, "recovery");
        return recovery_name_node(node, record->name) ? WALRUS_OK : error_system(error, -ENOMEM, "recovery");
    case CATALOG_TOPIC_DELETED:
    case CATALOG_NAMESPACE_REMOVED:
        node->is_topic = record->type == CATALOG_TOPIC_DELETED;
        node->deleted = true;
        recovery->dead_records += 2;
        break;
    case CATALOG_CHANGED:
        if (!take_settings(node, record))
            return error_system(error, -ENOMEM, "recovery");
        recovery->dead_records++;
        break;
    case CATALOG_TOPIC_TRIMMED:
        node->trimmed = true;
        break;
    case CATALOG_ENTRIES_GONE:
        return take_gap(node, &record->gap) ? WALRUS_OK : error_system(error, -ENOMEM, "recovery");
    default:
        break;
    }
    return WALRUS_OK;
}
