#include "store/log/file_records.h"

#include "base/clock.h"

static enum walrus_code record_file(struct walrus_log *log, enum catalog_record_type type, uint64_t id, bool durable,
                                    struct walrus_error *error)
{
    struct catalog_record record = {.type = type, .node_id = id, .time_ns = clock_realtime_ns()};
    uint64_t ticket;
    enum walrus_code code = catalog_append(&log->catalog, &record, &ticket, error);
    return code == WALRUS_OK && durable ? catalog_wait(&log->catalog, ticket, error) : code;
}

/*
 * Recovery reports a file as lost if the catalog lists it and the directory lacks it. So the record of a creation can
 * wait for a later sync, but that of a removal must be durable before the file goes.
 */
static enum walrus_code segment_created(void *log, uint64_t id, struct walrus_error *error)
{
    return record_file(log, CATALOG_SEGMENT_CREATED, id, false, error);
}

static enum walrus_code segment_removed(void *log, uint64_t id, struct walrus_error *error)
{
    return record_file(log, CATALOG_SEGMENT_REMOVED, id, true, error);
}

static void segment_emptied(void *log)
{
    janitor_note_files(&((struct walrus_log *)log)->janitor);
}

static void segment_grown(void *log, uint64_t bytes)
{
    marker_note_growth(&((struct walrus_log *)log)->marker, bytes + MARKER_BLOCK_BYTES);
}

static void segment_reserved(void *context)
{
    struct walrus_log *log = context;

    janitor_note_reserved(&log->janitor, log->segments.idle_ns);
}

static enum walrus_code cursors_created(void *log, struct walrus_error *error)
{
    return record_file(log, CATALOG_CURSORS_CREATED, 0, false, error);
}

static enum walrus_code journal_created(void *log, struct walrus_error *error)
{
    return record_file(log, CATALOG_JOURNAL_CREATED, 0, true, error);
}

void log_keep_record(struct walrus_log *log)
{
    log->segments.files = (struct segment_register){segment_created, segment_removed,  segment_emptied,
                                                    segment_grown,   segment_reserved, log};
    log->cursors.created = cursors_created;
    log->cursors.context = log;
    log->journal.created = journal_created;
    log->journal.context = log;
}

enum walrus_code log_emit_files(struct walrus_log *log, struct catalog *into, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    uint64_t ticket;
    uint64_t highest_id = 0;
    struct catalog_record record = {.type = CATALOG_SEGMENT_CREATED};
    for (size_t i = 0; code == WALRUS_OK && i < log->segments.count; i++) {
        if (log->segments.segments[i]->off_record)
            continue;
        record.node_id = highest_id = log->segments.segments[i]->id;
        code = catalog_append(into, &record, &ticket, error);
    }
    /* Numbers are never used twice: the highest one that was given out stays on record. */
    record = (struct catalog_record){.type = CATALOG_SEGMENT_REMOVED, .node_id = log->segments.next_id - 1};
    if (code == WALRUS_OK && record.node_id > highest_id)
        code = catalog_append(into, &record, &ticket, error);
    record = (struct catalog_record){.type = CATALOG_CURSORS_CREATED};
    if (code == WALRUS_OK && log->cursors.file)
        code = catalog_append(into, &record, &ticket, error);
    record = (struct catalog_record){.type = CATALOG_JOURNAL_CREATED};
    if (code == WALRUS_OK && log->journal.on_record)
        code = catalog_append(into, &record, &ticket, error);
    return code;
}
