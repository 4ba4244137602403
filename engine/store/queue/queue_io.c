#include "store/queue/queue_io.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/stamp.h"
#include "format/file_header.h"

#define WINDOW_BYTES 4096U

static const uint8_t zeros[16384];

struct queue_stream *queue_io_find_stream(struct queue_stream *streams, const struct queue_key *key)
{
    struct queue_stream *stream = NULL;
    /* NOLINTNEXTLINE(clang-analyzer-core.UndefinedBinaryOperatorResult): the hash reads the whole key by bytes */
    HASH_FIND(hh, streams, key, sizeof(*key), stream);
    return stream;
}

int queue_io_scan(struct io_file *from, uint64_t log_id, uint64_t first, uint64_t end, record_visit *visit,
                  void *context)
{
    uint8_t window[WINDOW_BYTES];
    int rc = 0;
    for (uint64_t start = first; rc == 0 && start < end; start += WINDOW_BYTES) {
        rc = io_read_padded(from, window, WINDOW_BYTES, start);
        for (size_t at = 0; rc == 0 && at < WINDOW_BYTES && start + at < end; at += QUEUE_RECORD_BYTES) {
            struct queue_record record;
            if (!bytes_are_zero(window + at, QUEUE_RECORD_BYTES))
                rc = visit(queue_record_decode(window + at, log_id, &record) ? &record : NULL, start + at, context);
        }
    }
    return rc;
}

static void add_uncertain(struct queue_stream *stream, struct walrus_run run)
{
    struct walrus_run *all = &stream->reservations.uncertain;
    if (run.end <= max_u64(run.first, atomic_load(&stream->floor)))
        return;
    all->first = all->end == 0 ? run.first : min_u64(all->first, run.first);
    all->end = max_u64(all->end, run.end);
}

void queue_io_fold_cache(struct queue_stream *stream, uint64_t cache_id)
{
    struct queue_reservations *reservations = &stream->reservations;
    if (cache_id == reservations->cache_id)
        return;
    add_uncertain(stream, reservations->newest);
    reservations->newest = (struct walrus_run){0};
    reservations->cache_id = cache_id;
}

static void fold_reservation(struct queue_stream *stream, const struct queue_record *record)
{
    const struct walrus_run run = {record->range.first, record->range.end};
    if (record->range.cache_id == 0) {
        add_uncertain(stream, run);
        return;
    }
    queue_io_fold_cache(stream, record->range.cache_id);
    stream->reservations.newest = run;
}

struct queue_stream *queue_io_fold_totals(struct queue_stream *streams, const struct queue_record *record)
{
    struct queue_stream *stream = record ? queue_io_find_stream(streams, &record->key) : NULL;
    if (!stream || record->kind == QUEUE_MOVING)
        return NULL;
    if (record->kind == QUEUE_TOTALS) {
        stream->totals = record->totals;
        return NULL;
    }
    if (record->kind == QUEUE_RESERVED) {
        fold_reservation(stream, record);
        return NULL;
    }
    stream->totals.dead_letters += record->kind == QUEUE_MOVED;
    return stream;
}

int queue_io_write_header(struct io_file *to, uint64_t log_id, uint64_t edition)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    file_header_encode(&(struct file_header){.kind = FILE_QUEUE,
                                             .compatible = FORMAT_COMPATIBLE,
                                             .log_id = log_id,
                                             .file_id = edition,
                                             .created_ns = clock_realtime_ns()},
                       bytes);
    return io_full_write_bytes(to, bytes, sizeof(bytes), 0);
}

int queue_io_write_zeros(struct io_file *to, uint64_t place, uint64_t end)
{
    int rc = 0;
    for (; rc == 0 && place < end; place += sizeof(zeros))
        rc = io_full_write_bytes(to, zeros, (size_t)min_u64(sizeof(zeros), end - place), place);
    return rc;
}

int queue_io_write(struct io_file *to, uint64_t log_id, const struct queue_key *key, const struct queue_record *records,
                   size_t count, uint64_t place)
{
    uint8_t window[WINDOW_BYTES];
    int rc = 0;
    for (size_t next = 0; rc == 0 && next < count;) {
        size_t used = 0;
        for (; next < count && used < WINDOW_BYTES; next++, used += QUEUE_RECORD_BYTES) {
            struct queue_record record = records[next];
            record.key = *key;
            if (record.kind == QUEUE_DELIVERIES && record.range.due_ns != 0)
                record.range.written_ns = stamp_time_ns();
            queue_record_encode(&record, log_id, window + used);
        }
        rc = io_full_write_bytes(to, window, used, place);
        place += used;
    }
    return rc;
}

int queue_io_write_moved(struct io_file *to, uint64_t log_id, const struct queue_key *key,
                         const struct queue_move *move, uint64_t move_place)
{
    struct queue_record moved = {.kind = move->end != 0 ? QUEUE_DONE : QUEUE_MOVED,
                                 .range = {move->sequence, queue_move_end(move), 0}};
    return queue_io_write(to, log_id, key, &moved, 1, move_place + QUEUE_RECORD_BYTES);
}

int queue_io_copy(struct io_file *file, uint64_t from, uint64_t to, uint64_t bytes)
{
    uint8_t window[WINDOW_BYTES];
    int rc = 0;
    for (uint64_t done = 0; rc == 0 && done < bytes; done += WINDOW_BYTES) {
        size_t size = (size_t)min_u64(WINDOW_BYTES, bytes - done);
        rc = io_full_read(file, window, size, from + done);
        if (rc == 0)
            rc = io_full_write_bytes(file, window, size, to + done);
    }
    return rc;
}
