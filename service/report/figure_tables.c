/* The tables of figures.h. figures.c and prometheus.c render them. */
#include "service/core/budgets.h"
#include "service/report/figures.h"

#include <stdio.h>
#include <string.h>

#include "service/report/holds.h"

#define STAT FIGURE_IN_STAT
#define JSON FIGURE_IN_JSON
#define BOTH (FIGURE_IN_STAT | FIGURE_IN_JSON)

/* Designators after the value: .label, and METRIC(). */
#define ROW(row_kind, row_key, row_places, ...)                                                                        \
    {                                                                                                                  \
        .kind = (row_kind), .key = (row_key), .places = (row_places), .number = __VA_ARGS__                            \
    }
#define NUMBER(...) ROW(FIGURE_NUMBER, __VA_ARGS__)
#define TIME(...) ROW(FIGURE_TIME, __VA_ARGS__)
#define DURATION(...) ROW(FIGURE_DURATION, __VA_ARGS__)
#define FLAG(...) ROW(FIGURE_FLAG, __VA_ARGS__)
#define WORDS(key, places, ...) ROW(FIGURE_WORDS, key, places, 0, .words = __VA_ARGS__)
#define METRIC(name, text) .metric = "walrus_" name, .help = (text)

#define ADD_ROWS(figures, rows) add_rows(figures, rows, sizeof(rows) / sizeof((rows)[0]))
#define FITS(rows, more) _Static_assert(sizeof(rows) + (more) <= FIGURES_MAX * sizeof(struct figure), "room for all")

static void add_rows(struct figures *figures, const struct figure *rows, size_t count)
{
    memcpy(figures->items + figures->count, rows, count * sizeof *rows);
    figures->count += count;
}

uint64_t figures_saved_bytes(const struct walrus_space *space)
{
    return space->plain_bytes > space->packed_bytes ? space->plain_bytes - space->packed_bytes : 0;
}

void figures_from_log(struct figures *figures, const struct walrus_log_info *info, const struct service_space *space)
{
    const struct walrus_retention_limits retention = budgets_log_retention(info, space);
    const struct figure rows[] = {
        NUMBER("topics", JSON, info->topic_count, METRIC("topics", "Topics in the log.")),
        NUMBER("namespaces", JSON, info->namespace_count, METRIC("namespaces", "Namespaces in the log.")),
        NUMBER("segments", JSON, info->segment_count, METRIC("segments", "Segment files.")),
        NUMBER("blocks", JSON, info->block_count, METRIC("blocks", "Blocks that belong to topics.")),
        NUMBER("disk_bytes", JSON, info->block_bytes, METRIC("disk_bytes", "Disk space used by the blocks of topics.")),
        NUMBER("reserved_bytes", JSON, info->reserved_bytes,
               METRIC("reserved_bytes", "Disk space reserved for new blocks.")),
        NUMBER("appended_entries", JSON, info->appended_entries, METRIC("appended_entries_total", "Entries appended.")),
        NUMBER("batches", JSON, info->batches, METRIC("batches_total", "Batches appended.")),
        NUMBER("syncs", JSON, info->syncs, METRIC("syncs_total", "Data syncs.")),
        NUMBER("sync_failures", JSON, info->sync_failures, METRIC("sync_failures_total", "Syncs that failed.")),
        DURATION("sync_p50_ns", JSON, info->sync_p50_ns, METRIC("sync_p50_seconds", "Median duration of a sync.")),
        DURATION("sync_p99_ns", JSON, info->sync_p99_ns,
                 METRIC("sync_p99_seconds", "99th percentile of the duration of a sync.")),
        DURATION("sync_max_ns", JSON, info->sync_max_ns, METRIC("sync_max_seconds", "Duration of the longest sync.")),
        NUMBER("checkpoints", JSON, info->checkpoints, METRIC("checkpoints_total", "Times a cursor was made durable.")),
        NUMBER("freed_blocks", JSON, info->freed_blocks,
               METRIC("freed_blocks_total", "Blocks freed by retention, trimming and deletion.")),
        NUMBER("freed_bytes", JSON, info->freed_bytes, METRIC("freed_bytes_total", "Disk space of the freed blocks.")),
        NUMBER("clean_marks", JSON, info->clean_marks, METRIC("clean_marks_total", "Clean marks written.")),
        DURATION("recovery_ns", JSON, info->recovery_ns, METRIC("recovery_seconds", "Duration of the last recovery.")),
        NUMBER("recovery_walked_bytes", JSON, info->recovery_walked_bytes,
               METRIC("recovery_walked_bytes", "Bytes that recovery scanned.")),
        NUMBER("recovered_torn_tails", JSON, info->recovered_torn_tails,
               METRIC("recovered_torn_tails", "Torn tails that recovery dropped.")),
        NUMBER("recovered_batches_dropped", JSON, info->recovered_batches_dropped,
               METRIC("recovered_batches_dropped", "Unfinished batches that recovery dropped.")),
        NUMBER("recovered_damages", JSON, info->recovered_damages,
               METRIC("recovered_damages", "Damaged places that recovery found.")),
        NUMBER("damaged_cursors", JSON, info->damaged_cursors,
               METRIC("damaged_cursors", "Damaged cursors whose group and topic are unknown.")),
        NUMBER("recovered_adopted", JSON, info->recovered_adopted,
               METRIC("recovered_adopted", "Topics whose names recovery took from their blocks.")),
        WORDS("sync", JSON, walrus_sync_policy_text(&info->sync, figures->words[0])),
        WORDS("consistency", JSON, walrus_consistency_text(&info->consistency, figures->words[1])),
        WORDS("retention", JSON, walrus_retention_limits_text(&retention, figures->words[2])),
        WORDS("backend", JSON, figures_backend(info)),
        WORDS("backend_reason", JSON, info->backend_reason),
        FLAG("io_uring", JSON, info->io_uring_active),
        FLAG("io_uring_writes", JSON, info->io_uring_writes),
        FLAG("io_uring_reads", JSON, info->io_uring_reads),
        WORDS("io_uring_reason", JSON, info->io_uring_reason),
        WORDS("recovery_note", JSON, info->recovery_note),
    };
    figures->count = 0;
    ADD_ROWS(figures, rows);
    if (space == NULL) {
        return;
    }
    const struct walrus_undo_info *undo = &space->undo;
    const struct figure space_rows[] = {
        NUMBER("disk_free_bytes", JSON, space->free_bytes,
               METRIC("disk_free_bytes", "Space available on the file system of the log.")),
        NUMBER("disk_size_bytes", JSON, space->total_bytes,
               METRIC("disk_size_bytes", "Size of the file system of the log.")),
        NUMBER("undo_bytes", JSON, undo->consumed_bytes + undo->deleted_bytes,
               METRIC("undo_bytes", "Disk space kept for undo. It is freed before an append would fail.")),
        NUMBER("deleted_topics", JSON, undo->deleted_topics,
               METRIC("deleted_topics", "Deleted topics that can be restored.")),
        FLAG("compress", JSON, space->compression == WALRUS_COMPRESSION_ON,
             METRIC("compress", "1 if compression is on.")),
        NUMBER("packed_bytes", JSON, space->blocks.packed_bytes, METRIC("packed_bytes", "Disk space used by packs.")),
        NUMBER("pack_saved_bytes", JSON, figures_saved_bytes(&space->blocks),
               METRIC("pack_saved_bytes", "Disk space that the packs would take in addition as plain blocks.")),
        NUMBER("pack_waiting_bytes", JSON, space->blocks.waiting_bytes,
               METRIC("pack_waiting_bytes", "Disk space of the blocks that wait to be packed.")),
    };
    FITS(rows, sizeof space_rows);
    ADD_ROWS(figures, space_rows);
}

const char *figures_backend(const struct walrus_log_info *info)
{
    return info->backend == WALRUS_BACKEND_MMAP ? "mmap" : "fd";
}

static void add_topic_rules(struct figures *figures, const struct topic_rules *rules)
{
    for (unsigned row = 0; row < TOPIC_RULE_COUNT; row++) {
        const struct rule *rule = &topic_rule_table.rows[row];
        if ((topic_rules_present(rules) & RULE_BIT(row)) == 0)
            continue;
        bool is_inherited = rule_is_inherited(rule, rules);
        bool is_number = rule->type == RULE_TIME_MS || rule->type == RULE_COUNT; /* its words are only for people */
        const bool is_switch = rule->type == RULE_SWITCH;
        /* JSON has a rate as an object, and only `topic config` prints that. */
        const unsigned where = is_number ? 0 : is_switch || rule->type == RULE_RATE ? STAT : BOTH;
        const char *words = rule_text(rule, rules, figures->rules[row].words);
        const char *source = rule_directory_bytes(rule, rules) > 0 ? RULE_DIRECTORY_REMARK : RULE_INHERITED_REMARK;
        figures->items[figures->count++] = (struct figure)WORDS(rule->json_key, where, words, .label = rule->name,
                                                                .remark = is_inherited ? source : NULL);
        if (is_number)
            figures->items[figures->count++] =
                (struct figure)NUMBER(rule->json_key, BOTH, rule_load_number(rule, rules));
        if (is_switch)
            figures->items[figures->count++] =
                (struct figure)FLAG(rule->json_key, JSON, rule_load_number(rule, rules) != 0);
        if (rule_can_inherit(rule)) {
            const char *key = rule_inherited_key(rule, figures->rules[row].inherited_key);
            figures->items[figures->count++] = (struct figure)FLAG(key, STAT, is_inherited);
        }
    }
}

/*
 * Prometheus wants the name of a counter to end in _total. The older names that do not are therefore gauges, and rows
 * without a key offer the same value as a counter.
 */
void figures_from_topic(struct figures *figures, const struct walrus_topic_info *info, const struct walrus_space *space,
                        const struct walrus_unique_info *unique, const struct topic_rules *rules)
{
    const struct walrus_topic_settings *settings = &info->settings;
    (void)snprintf(figures->words[2], sizeof figures->words[2], "%04o", (unsigned)settings->attributes.mode);
    const struct figure rows[] = {
        NUMBER("id", BOTH, info->id, .label = "id"),
        NUMBER("entries", BOTH, info->next_sequence - info->first_sequence, .label = "entries",
               METRIC("topic_entries", "Retained entries.")),
        NUMBER("bytes", BOTH, info->next_offset - info->first_offset, .label = "bytes",
               METRIC("topic_bytes", "Bytes of the retained entries and their delimiters.")),
        NUMBER("first_sequence", BOTH, info->first_sequence, .label = "first sequence"),
        NUMBER("next_sequence", BOTH, info->next_sequence, .label = "next sequence",
               METRIC("topic_next_sequence", "Sequence of the next entry to be appended.")),
        NUMBER(NULL, 0, info->next_sequence, METRIC("topic_appended_entries_total", "Entries ever appended.")),
        NUMBER("first_offset", BOTH, info->first_offset, .label = "first offset"),
        NUMBER("next_offset", BOTH, info->next_offset, .label = "next offset"),
        NUMBER("durable_sequence", BOTH, info->durable_sequence, .label = "durable sequence",
               METRIC("topic_durable_sequence", "Entries before this sequence survive a power cut.")),
        NUMBER("blocks", BOTH, info->block_count, .label = "blocks"),
        NUMBER("disk_bytes", BOTH, info->block_bytes, .label = "bytes on disk",
               METRIC("topic_disk_bytes", "Disk space used.")),
        TIME("created_ns", BOTH, info->created_ns, .label = "created"),
        TIME("appended_ns", BOTH, info->appended_ns),
        TIME(NULL, 0, info->next_sequence > 0 ? info->appended_ns : WALRUS_NOWHERE, .label = "last entry"),
    };
    const struct figure after_rules[] = {
        WORDS("mode", JSON, figures->words[2], .label = "mode"),
        NUMBER("uid", JSON, settings->attributes.uid, .label = "uid"),
        NUMBER("gid", JSON, settings->attributes.gid, .label = "gid"),
        NUMBER("damages", BOTH, info->damages, .label = "damages",
               METRIC("topic_damages", "Damaged places found so far.")),
        FLAG("refuses_appends", BOTH, info->refuses_appends, .label = "refuses appends",
             METRIC("topic_refuses_appends", "1 if appends are refused after a failed sync or a loss of files.")),
        NUMBER("packed_bytes", BOTH, space->packed_bytes, .label = "bytes in packs"),
        NUMBER("pack_saved_bytes", BOTH, figures_saved_bytes(space), .label = "bytes saved"),
        NUMBER("pack_waiting_bytes", BOTH, space->waiting_bytes, .label = "bytes to pack",
               METRIC("topic_pack_waiting_bytes", "Disk space of the blocks that wait to be packed.")),
        NUMBER("unique_ids", BOTH, unique->ids, .label = info->is_unique ? "ids remembered" : NULL,
               .metric = info->is_unique ? "walrus_topic_unique_ids" : NULL,
               .help = "Ids that a unique topic remembers."),
        NUMBER("repeats", BOTH, unique->repeats, .label = info->is_unique ? "repeats left out" : NULL,
               .metric = info->is_unique ? "walrus_topic_repeats_total" : NULL,
               .help = "Entries that a unique topic has left out as repeats."),
    };
    FITS(rows, sizeof(struct figure) * 2 * TOPIC_RULE_COUNT + sizeof after_rules);
    figures->count = 0;
    ADD_ROWS(figures, rows);
    add_topic_rules(figures, rules);
    ADD_ROWS(figures, after_rules);
}

void figures_from_queue(struct figures *figures, const struct service_cursor_report *report,
                        enum queue_condition condition)
{
    const struct walrus_activity_info *activity = &report->activity;
    const struct walrus_cursor_info *cursor = &report->cursor;
    const struct walrus_queue_info *queue = &report->queue;
    const struct service_last_consumer *last = &report->last_consumer;
    unsigned if_known = last->time_ns != 0 ? STAT : 0;
    unsigned if_held = report->held_worker.pid != 0 ? STAT : 0;
    const struct figure rows[] = {
        NUMBER("cursor", BOTH, cursor->sequence,
               METRIC("group_cursor", "Sequence of the entry that the group gets next.")),
        NUMBER("durable", BOTH, cursor->durable_sequence),
        NUMBER("lag", BOTH, cursor->lag_entries,
               METRIC("group_lag_entries", "Entries that the group has not acknowledged.")),
        NUMBER("lag_bytes", BOTH, cursor->lag_bytes,
               METRIC("group_lag_bytes", "Bytes that the group has not acknowledged.")),
        NUMBER("taken", STAT, cursor->taken_entries,
               METRIC("group_taken_entries", "Entries taken and not acknowledged.")),
        NUMBER("overtaken", STAT, cursor->overtaken_entries,
               METRIC("group_overtaken_entries",
                      "Entries removed before the group consumed them, since the log was opened.")),
        NUMBER(NULL, 0, cursor->overtaken_entries,
               METRIC("group_missed_entries_total", "Entries removed before the group consumed them.")),
        TIME("checkpointed_ns", STAT, cursor->checkpointed_ns),
        FLAG("damaged", BOTH, cursor->damaged),
        WORDS("consistency", STAT, walrus_consistency_text(&cursor->consistency, figures->words[0])),
        NUMBER("in_flight", BOTH, queue->in_flight, METRIC("group_in_flight_entries", "Entries that consumers hold.")),
        DURATION("oldest_age_ns", BOTH, queue->oldest_age_ns,
                 METRIC("group_oldest_in_flight_age_seconds", "Time since the oldest entry in flight was taken.")),
        NUMBER("redeliveries", BOTH, queue->redeliveries,
               METRIC("group_redeliveries_total", "Deliveries of an entry after its first.")),
        NUMBER("dead_letters", BOTH, queue->dead_letters,
               METRIC("group_dead_letters_total", "Entries moved to a dead-letter topic.")),
        DURATION("lag_ns", BOTH, report->backlog.lag_ns,
                 METRIC("group_lag_seconds", "Age of the oldest entry that the group has not acknowledged.")),
        NUMBER("delayed", BOTH, report->backlog.delayed_entries,
               METRIC("group_delayed_entries", "Entries that were given back or produced for later, and are not due.")),
        NUMBER("due_later", BOTH, report->schedule.due_later,
               METRIC("group_due_later_entries", "The delayed entries that were produced for later.")),
        NUMBER("waiting_for_key", BOTH, report->schedule.waiting_for_key,
               METRIC("group_waiting_for_key_entries", "Jobs that wait for an earlier job of their key.")),
        FLAG("at_limit", BOTH, report->schedule.is_at_limit,
             METRIC("group_at_limit", "1 while so many jobs wait that the group looks at no further ones.")),
        FLAG("paused", BOTH, report->is_paused, METRIC("group_paused", "1 while the group is paused.")),
        WORDS("condition", BOTH, queue_condition_name(condition),
              METRIC("group_condition", "1 for the condition that the queue has.")),
        NUMBER("ready", BOTH, queue_ready_jobs(report),
               METRIC("group_ready_entries", "Jobs that a worker could take now.")),
        DURATION(NULL, 0, queue_ready_jobs(report) > 0 ? report->ready_ns : 0,
                 METRIC("group_ready_seconds", "Time for which jobs have waited, apart from delayed ones.")),
        NUMBER("workers", BOTH, activity->workers,
               METRIC("group_workers", "Workers and readers that have the cursor open.")),
        NUMBER("busy_workers", BOTH, activity->busy_workers, METRIC("group_busy_workers", "Workers that have a job.")),
        NUMBER("acknowledged", BOTH, activity->acknowledged,
               METRIC("group_acknowledged_total", "Jobs that were acknowledged.")),
        NUMBER("failed", BOTH, activity->failed,
               METRIC("group_failed_total", "Deliveries that have failed, timed out or lost their worker.")),
        NUMBER("cancelled", BOTH, activity->cancelled, METRIC("group_cancelled_total", "Jobs that were cancelled.")),
        NUMBER("held_sequence", if_held, report->held_sequence),
        NUMBER("held_pid", if_held, report->held_worker.pid),
        WORDS("held_machine", if_held, report->held_worker.machine),
        WORDS("last_nonblock_program", if_known, last->program[0] != '\0' ? last->program : "?"),
        NUMBER("last_nonblock_pid", if_known, last->pid),
        TIME("last_nonblock_ns", if_known, last->time_ns),
        NUMBER("last_nonblock_sequence", if_known, last->first_sequence),
    };
    FITS(rows, 0);
    figures->count = 0;
    ADD_ROWS(figures, rows);
}

void figures_from_cursor(struct figures *figures, const struct service_cursor_report *report)
{
    figures_from_queue(figures, report, queue_condition_of(report));
}

void figures_from_missing_cursor(struct figures *figures, const struct hold_lag *lag)
{
    const struct service_cursor_report report = {.cursor = {.lag_entries = lag->entries, .lag_bytes = lag->bytes}};
    figures_from_cursor(figures, &report);
    for (struct figure *figure = figures->items; figure < figures->items + figures->count; figure++) {
        if (figure->key == NULL || (strcmp(figure->key, "lag") != 0 && strcmp(figure->key, "lag_bytes") != 0)) {
            figure->metric = NULL;
        }
    }
}

void figures_from_holds(struct figures *figures, const struct hold_totals *totals)
{
    const struct figure rows[] = {
        NUMBER(NULL, 0, totals->missing_cursors,
               METRIC("missing_cursors", "Pairs of a partition and a group that holds it back without a cursor.")),
        NUMBER(NULL, 0, totals->lag.entries,
               METRIC("missing_cursor_lag_entries", "The lag of all missing cursors, in entries.")),
        NUMBER(NULL, 0, totals->lag.bytes,
               METRIC("missing_cursor_lag_bytes", "The lag of all missing cursors, in bytes.")),
        NUMBER(NULL, 0, totals->lost_positions,
               METRIC("lost_cursors", "Damaged cursors whose group and topic are known. Each holds back its topic.")),
    };
    figures->count = 0;
    ADD_ROWS(figures, rows);
}
