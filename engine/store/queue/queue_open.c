#include "store/queue/queue_open.h"

#include "base/bytes.h"
#include "base/error.h"
#include "base/stamp.h"
#include "format/file_header.h"
#include "store/queue/queue_io.h"

/* To leave out a stream with fewer ranges would free too little memory to help. */
#define LARGE_STREAM_RANGES 1024U

/* ---- claims ---- */

static int fold_record(const struct queue_record *record, uint64_t place, void *streams)
{
    (void)place;
    struct queue_stream *stream = queue_io_fold_totals(streams, record);
    if (!stream)
        return 0;
    stream->records_end = max_u64(stream->records_end, record->range.end);
    if (stream->is_too_large || record->range.end <= atomic_load(&stream->floor))
        return 0;
    return claims_apply(&stream->claims, record) ? 0 : -ENOMEM;
}

static void drop_folds(struct queue_file *file)
{
    for (struct queue_stream *stream = file->streams; stream; stream = stream->hh.next)
        outstanding_clear(&stream->claims.outstanding);
}

/* Fills the claims and totals of every stream from the file. */
static int fold(struct queue_file *file)
{
    for (struct queue_stream *stream = file->streams; stream; stream = stream->hh.next) {
        stream->claims = (struct claims){.position.sequence = atomic_load(&stream->floor)};
        stream->totals = (struct queue_totals){0};
        stream->reservations = (struct queue_reservations){0};
    }
    return queue_io_scan(file->file, file->log_id, FILE_HEADER_BYTES, file->end, fold_record, file->streams);
}

/* False: no stream is large. */
static bool leave_out_largest(struct queue_file *file)
{
    struct queue_stream *largest = file->streams;
    for (struct queue_stream *stream = file->streams; stream; stream = stream->hh.next)
        if (stream->claims.outstanding.range_count > largest->claims.outstanding.range_count)
            largest = stream;
    if (!largest || largest->claims.outstanding.range_count < LARGE_STREAM_RANGES)
        return false;
    largest->is_too_large = true;
    drop_folds(file);
    return true;
}

/* The log must open so that its owner can cancel or trim the jobs. A replica must have the state of the others. */
static int fold_what_fits(struct queue_file *file)
{
    int rc = fold(file);
    while (rc == -ENOMEM && !file->is_replica && leave_out_largest(file))
        rc = fold(file);
    return rc;
}

struct estimate {
    uint64_t records;  /* that a compaction would write, at most */
    uint64_t joinable; /* of these; see queue_record_join_delays() */
    const struct outstanding_range *last;
};

static bool is_delayed_and_new(const struct outstanding_range *range)
{
    return outstanding_is_delayed(range) && range_obeys_header(range);
}

static void estimate_range(struct outstanding_range *range, void *context)
{
    struct estimate *estimate = context;
    bool is_adjacent = estimate->last && estimate->last->end == range->first;
    estimate->records += is_adjacent ? 1 : 2;
    estimate->joinable += is_adjacent && is_delayed_and_new(estimate->last) && is_delayed_and_new(range);
    estimate->last = range;
}

/* Without this, the first record after each open would compact a large file that has nothing to drop. */
static void estimate_compact_size(struct queue_file *file)
{
    struct estimate estimate = {0};
    for (const struct queue_stream *stream = file->streams; stream; stream = stream->hh.next) {
        estimate.last = NULL;
        outstanding_each(&stream->claims.outstanding, estimate_range, &estimate);
    }
    uint64_t bytes = min_u64(file->end, estimate.records * QUEUE_RECORD_BYTES);
    file->compact_at = max_u64(QUEUE_COMPACT_MIN_BYTES, bytes * QUEUE_COMPACT_FACTOR);
    file->compact_bytes = min_u64(bytes, (estimate.records - estimate.joinable) * QUEUE_RECORD_BYTES);
}

/* ---- checking ---- */

struct loading {
    struct queue_file *file;
    const struct queue_loader *loader;
    uint64_t invalid;
    uint64_t settled_place;       /* of a QUEUE_MOVED that was written after the scan had read the place */
    enum walrus_code loader_code; /* why has_copy failed */
    struct walrus_error *error;
};

static int erase(const struct queue_file *file, uint64_t place)
{
    return queue_io_write_zeros(file->file, place, place + QUEUE_RECORD_BYTES);
}

/*
 * A QUEUE_MOVING record without a record after it is a move that a crash has interrupted. If the copy exists, the entry
 * is finished. Otherwise it stays in the queue.
 */
static int settle_move(struct loading *loading, const struct queue_record *record, uint64_t place)
{
    struct queue_file *file = loading->file;
    uint8_t bytes[QUEUE_RECORD_BYTES];
    struct queue_record next;
    bool found = false;
    int rc = io_read_padded(file->file, bytes, sizeof(bytes), place + QUEUE_RECORD_BYTES);
    if (rc != 0 || queue_record_decode(bytes, file->log_id, &next))
        return rc;
    loading->loader_code = loading->loader->has_copy(&record->move, loading->loader->context, &found, loading->error);
    if (loading->loader_code != WALRUS_OK)
        return -EIO;
    if (!found)
        return erase(file, place);
    loading->settled_place = place + QUEUE_RECORD_BYTES;
    return queue_io_write_moved(file->file, file->log_id, &record->key, &record->move, place);
}

/* If the clock was set back, a delay must not grow by that much. True: `record` has changed. */
static bool shorten_delay(struct queue_record *record)
{
    if (record->kind != QUEUE_DELIVERIES || record->range.due_ns == 0)
        return false;
    uint64_t now_ns = stamp_time_ns(), written_ns = record->range.written_ns;
    if (written_ns <= now_ns)
        return false;
    record->range.due_ns = now_ns + record->range.due_ns - min_u64(written_ns, record->range.due_ns);
    return true;
}

static int check_record(const struct queue_record *record, uint64_t place, void *context)
{
    struct loading *loading = context;
    struct queue_file *file = loading->file;
    if (place == loading->settled_place)
        return 0;
    file->end = place + QUEUE_RECORD_BYTES;
    if (!record) {
        loading->invalid++;
        return erase(file, place);
    }
    file->last_epoch = (uint32_t)max_u64(file->last_epoch, record->key.epoch);
    if (record->kind == QUEUE_MOVING)
        file->end += QUEUE_RECORD_BYTES;
    if (record->kind == QUEUE_TOTALS || !queue_io_find_stream(file->streams, &record->key))
        return 0;
    /*
     * A power cut can lose a topic's last entries, and new entries then get their sequences. A record must not apply to
     * those, so it is cut back to the end of the topic.
     */
    uint64_t end = record->kind == QUEUE_MOVING ? queue_move_end(&record->move) : record->range.end;
    uint64_t topic_end = loading->loader->topic_end(&record->key, loading->loader->context);
    struct queue_record shorter = *record;
    bool is_shorter = shorten_delay(&shorter);
    if (end <= topic_end && !is_shorter)
        return record->kind == QUEUE_MOVING ? settle_move(loading, record, place) : 0;
    if (record->kind == QUEUE_MOVING || record->range.first >= topic_end)
        return erase(file, place);
    shorter.range.end = min_u64(end, topic_end);
    return queue_io_write(file->file, file->log_id, &record->key, &shorter, 1, place);
}

struct file_facts {
    uint64_t size;
    bool has_valid_header;
    uint64_t edition;
};

static enum walrus_code read_header(struct io_file *from, uint64_t log_id, struct file_facts *facts,
                                    struct walrus_error *error)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    struct file_header header;
    int rc = from->ops->size(from, &facts->size);
    if (rc == 0)
        rc = io_read_padded(from, bytes, sizeof(bytes), 0);
    if (rc != 0)
        return error_system(error, rc, "read %s", QUEUE_FILE_NAME);
    enum file_header_verdict verdict = file_header_decode(bytes, FILE_QUEUE, &header);
    if (verdict == FILE_HEADER_VERSION)
        return error_set(error, WALRUS_E_VERSION, 0, "%s was written by a newer version; upgrade walrus",
                         QUEUE_FILE_NAME);
    facts->has_valid_header = verdict == FILE_HEADER_OK && header.log_id == log_id;
    facts->edition = facts->has_valid_header ? header.file_id : 0;
    return WALRUS_OK;
}

static enum walrus_code check_file(struct loading *loading)
{
    struct queue_file *file = loading->file;
    struct file_facts facts = {0};
    (void)file->file->ops->drop_cache(file->file, 0, 0);
    enum walrus_code code = read_header(file->file, file->log_id, &facts, loading->error);
    if (code != WALRUS_OK)
        return code;
    file->size = file->rounds.durable_size = facts.size;
    file->rounds.edition = facts.edition;
    /* Records do not depend on the header: their checksums include the log's id. */
    loading->invalid += !facts.has_valid_header;
    int rc = facts.has_valid_header ? 0 : queue_io_write_header(file->file, file->log_id, 0);
    if (rc == 0)
        rc = queue_io_scan(file->file, file->log_id, FILE_HEADER_BYTES, file->size, check_record, loading);
    /* Consumers will rely on what was read, so it must survive a second crash. */
    if (rc == 0)
        rc = sync_point_wait(&file->sync, sync_point_note_write(&file->sync));
    if (rc == 0)
        rc = fold_what_fits(file);
    if (rc == 0 || loading->loader_code != WALRUS_OK)
        return loading->loader_code;
    drop_folds(file);
    return error_system(loading->error, rc, "load %s", QUEUE_FILE_NAME);
}

enum walrus_code queue_file_load(struct queue_file *file, struct io *io, uint64_t log_id, struct sync_figures *figures,
                                 const struct queue_loader *loader, uint64_t *invalid, struct walrus_error *error)
{
    struct loading loading = {.file = file, .loader = loader, .error = error};
    struct io_file *opened = NULL;
    file->io = io;
    file->log_id = log_id;
    file->figures = figures;
    file->end = FILE_HEADER_BYTES;
    file->compact_at = QUEUE_COMPACT_MIN_BYTES;
    *invalid = 0;
    int rc = io->ops->open(io, QUEUE_FILE_NAME, 0, &opened);
    if (rc != 0)
        return rc == -ENOENT ? WALRUS_OK : error_system(error, rc, "open %s", QUEUE_FILE_NAME);
    file->file = opened;
    sync_point_init(&file->sync, opened, figures);
    enum walrus_code code = check_file(&loading);
    file->rounds.durable_end = file->end;
    estimate_compact_size(file);
    for (struct queue_stream *stream = file->streams; code == WALRUS_OK && stream; stream = stream->hh.next) {
        queue_io_fold_cache(stream, io->cache_id);
        const struct queue_loaded loaded = {.claims = &stream->claims,
                                            .totals = &stream->totals,
                                            .unloaded_end = stream->is_too_large ? stream->records_end : 0,
                                            .uncertain = stream->reservations.uncertain,
                                            .has_reservation = stream->reservations.newest.end != 0};
        loader->restore(&stream->key, &loaded, loader->context);
        stream->claims = (struct claims){0};
        stream->was_loaded = true;
    }
    *invalid = loading.invalid;
    return code;
}

static int count_invalid(const struct queue_record *record, uint64_t place, void *context)
{
    (void)place;
    *(uint64_t *)context += record == NULL;
    return 0;
}

enum walrus_code queue_file_inspect(struct io *io, uint64_t log_id, uint64_t *invalid, struct walrus_error *error)
{
    struct io_file *opened = NULL;
    struct file_facts facts = {.has_valid_header = true};
    *invalid = 0;
    int rc = io->ops->open(io, QUEUE_FILE_NAME, IO_READ_ONLY, &opened);
    if (rc != 0)
        return rc == -ENOENT ? WALRUS_OK : error_system(error, rc, "open %s", QUEUE_FILE_NAME);
    enum walrus_code code = read_header(opened, log_id, &facts, error);
    *invalid = !facts.has_valid_header;
    if (code == WALRUS_OK)
        rc = queue_io_scan(opened, log_id, FILE_HEADER_BYTES, facts.size, count_invalid, invalid);
    if (rc != 0)
        code = error_system(error, rc, "read %s", QUEUE_FILE_NAME);
    opened->ops->close(opened);
    return code;
}

static int erase_invalid(const struct queue_record *record, uint64_t place, void *file)
{
    return record ? 0 : queue_io_write_zeros(file, place, place + QUEUE_RECORD_BYTES);
}

enum walrus_code queue_file_erase_invalid(struct io *io, uint64_t log_id, struct walrus_error *error)
{
    struct io_file *opened = NULL;
    struct file_facts facts = {0};
    int rc = io->ops->open(io, QUEUE_FILE_NAME, 0, &opened);
    if (rc != 0)
        return error_system(error, rc, "open %s", QUEUE_FILE_NAME);
    enum walrus_code code = read_header(opened, log_id, &facts, error);
    if (code == WALRUS_OK) {
        rc = facts.has_valid_header ? 0 : queue_io_write_header(opened, log_id, 0);
        if (rc == 0)
            rc = queue_io_scan(opened, log_id, FILE_HEADER_BYTES, facts.size, erase_invalid, opened);
        if (rc == 0)
            rc = opened->ops->sync(opened);
        if (rc != 0) /* the next repair must not find zeros that only the cache has */
            (void)opened->ops->drop_cache(opened, 0, 0);
    }
    opened->ops->close(opened);
    return rc == 0 ? code : error_system(error, rc, "write %s", QUEUE_FILE_NAME);
}
