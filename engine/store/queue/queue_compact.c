#include "store/queue/queue_compact.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "format/file_header.h"

/* A pass keeps one range in memory for so many records of the file, and at least RANGES_MIN. */
#define RECORDS_PER_RANGE 48U
#define RANGES_MIN 4096U
#define SECTION_BYTES 65536U

/* The sequences that the records in a part of the file name. */
struct section {
    struct walrus_run done;
    struct walrus_run deliveries;
};

struct pass {
    struct queue_compact *compact;
    bool is_first;
    struct section *sections; /* a pass skips those that do not concern it */
    size_t section_count;
    struct queue_stream *writing;
    struct queue_record last; /* that was written for that stream */
};

/* ---- reading ---- */

static int gather_done(const struct queue_record *record, uint64_t place, void *context)
{
    struct pass *pass = context;
    struct queue_stream *streams = pass->compact->streams;
    if (pass->is_first && queue_io_fold_totals(streams, record)) {
        struct section *section = &pass->sections[(place - FILE_HEADER_BYTES) / SECTION_BYTES];
        struct walrus_run *run = record->kind == QUEUE_DELIVERIES ? &section->deliveries : &section->done;
        run->first = run->end == 0 ? record->range.first : min_u64(run->first, record->range.first);
        run->end = max_u64(run->end, record->range.end);
    }
    if (!record || (record->kind != QUEUE_DONE && record->kind != QUEUE_MOVED))
        return 0;
    struct queue_stream *stream = queue_io_find_stream(streams, &record->key);
    return !stream || compaction_add_done(&stream->compaction, record->range.first, record->range.end) ? 0 : -ENOMEM;
}

static int gather_deliveries(const struct queue_record *record, uint64_t place, void *context)
{
    const struct pass *pass = context;
    (void)place;
    if (!record || record->kind != QUEUE_DELIVERIES)
        return 0;
    struct queue_stream *stream = queue_io_find_stream(pass->compact->streams, &record->key);
    if (!stream || record->range.end <= stream->compaction.floor)
        return 0;
    return compaction_add_deliveries(&stream->compaction, record) ? 0 : -ENOMEM;
}

static bool is_needed(const struct pass *pass, struct walrus_run section)
{
    for (const struct queue_stream *stream = pass->compact->streams; stream; stream = stream->hh.next)
        if (section.end > stream->compaction.floor && section.first < compaction_ceiling(&stream->compaction))
            return true;
    return false;
}

static int scan_sections(struct pass *pass, enum queue_record_kind kind)
{
    bool is_done = kind == QUEUE_DONE;
    const struct queue_compact *compact = pass->compact;
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < pass->section_count; i++) {
        uint64_t first = FILE_HEADER_BYTES + i * (uint64_t)SECTION_BYTES;
        uint64_t end = min_u64(first + SECTION_BYTES, compact->from_end);
        const struct section *section = &pass->sections[i];
        if ((is_done && pass->is_first) || is_needed(pass, is_done ? section->done : section->deliveries))
            rc = queue_io_scan(compact->from, compact->log_id, first, end, is_done ? gather_done : gather_deliveries,
                               pass);
    }
    return rc;
}

static int gather(struct pass *pass)
{
    int rc = scan_sections(pass, QUEUE_DONE);
    for (struct queue_stream *stream = pass->compact->streams; stream; stream = stream->hh.next)
        compaction_merge(&stream->compaction);
    return rc == 0 ? scan_sections(pass, QUEUE_DELIVERIES) : rc;
}

/* ---- writing ---- */

static int write_more(struct queue_records *records, void *context)
{
    struct pass *pass = context;
    struct queue_compact *compact = pass->compact;
    bool replaces_last = false;
    if (compact->joins_delays && records->count > 0) {
        size_t offered = records->count;
        replaces_last = queue_record_join_delays(&pass->last, &records->items[0]);
        if (replaces_last)
            records->items[0] = pass->last;
        queue_records_join_delays(records);
        pass->last = records->items[records->count - 1];
        if (replaces_last || records->count < offered)
            atomic_store(&pass->writing->has_stale_delays, true);
    }
    for (size_t i = 0; !compact->joins_delays && i < records->count; i++) {
        if (queue_record_join_delays(&pass->last, &records->items[i]))
            compact->joinable_bytes += QUEUE_RECORD_BYTES;
        else
            pass->last = records->items[i];
    }
    uint64_t place = compact->to_end - (replaces_last ? QUEUE_RECORD_BYTES : 0);
    uint64_t bytes = records->count * QUEUE_RECORD_BYTES;
    if (place + bytes > compact->to_limit)
        return -ENOSPC;
    compact->to_end = place + bytes;
    return queue_io_write(compact->to, compact->log_id, &pass->writing->key, records->items, records->count, place);
}

static int write_reservation(struct pass *pass, struct walrus_run run, uint64_t cache_id)
{
    struct queue_record record = {.kind = QUEUE_RESERVED, .range = {run.first, run.end, .cache_id = cache_id}};
    return run.first < run.end ? write_more(&(struct queue_records){.items = &record, .count = 1}, pass) : 0;
}

static int write_stream(struct pass *pass, struct queue_stream *stream)
{
    struct queue_record totals = {.kind = QUEUE_TOTALS, .totals = stream->totals};
    if (pass->writing != stream)
        pass->last = (struct queue_record){0};
    pass->writing = stream;
    int rc = compaction_list(&stream->compaction, write_more, pass);
    if (rc == 0 && pass->is_first && !bytes_are_zero(&totals.totals, sizeof(totals.totals)))
        rc = write_more(&(struct queue_records){.items = &totals, .count = 1}, pass);
    if (rc == 0 && pass->is_first)
        rc = write_reservation(pass, stream->reservations.uncertain, 0);
    if (rc == 0 && pass->is_first)
        rc = write_reservation(pass, stream->reservations.newest, stream->reservations.cache_id);
    return rc;
}

int queue_compact(struct queue_compact *compact)
{
    uint64_t bytes = compact->from ? compact->from_end - FILE_HEADER_BYTES : 0;
    struct pass pass = {.compact = compact, .section_count = round_up(bytes, SECTION_BYTES) / SECTION_BYTES};
    pass.sections = calloc(pass.section_count + 1, sizeof(*pass.sections));
    if (!pass.sections)
        return -ENOMEM;
    size_t ranges_max = max_u64(RANGES_MIN, bytes / QUEUE_RECORD_BYTES / RECORDS_PER_RANGE);
    for (struct queue_stream *stream = compact->streams; stream; stream = stream->hh.next) {
        stream->compaction = (struct compaction){.floor = atomic_load(&stream->floor), .ranges_max = ranges_max};
        stream->totals = (struct queue_totals){0};
        stream->reservations = (struct queue_reservations){0};
    }
    int rc = 0;
    bool has_more = true;
    for (pass.is_first = true; rc == 0 && has_more; pass.is_first = false) {
        rc = gather(&pass);
        has_more = false;
        for (struct queue_stream *stream = compact->streams; stream; stream = stream->hh.next) {
            if (rc == 0)
                rc = write_stream(&pass, stream);
            has_more |= compaction_next_pass(&stream->compaction);
        }
    }
    free(pass.sections);
    return rc;
}
