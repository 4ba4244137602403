#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#define uthash_nonfatal_oom(element) ((element)->insert_failed = true)
#include <uthash.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/stamp.h"
#include "format/file_header.h"
#include "store/claims/compaction.h"
#include "store/consume/queue_file.h"

/* Records overwrite zeros, so that their sync needs no journal commit of the file system. */
#define GROW_BYTES 16384u
#define COMPACT_MIN_BYTES 65536u
#define COMPACT_FACTOR 3u
#define WINDOW_BYTES 4096u

struct queue_stream {
    struct queue_key key;
    _Atomic uint64_t floor;
    UT_hash_handle hh;
    bool insert_failed;
    /* What the file says. Filled only while it is loaded, or compacted. */
    struct claims claims;
    struct compaction compaction;
    struct queue_totals totals;
};

static const uint8_t zeros[GROW_BYTES];

void queue_file_init(struct queue_file *file)
{
    pthread_rwlockattr_t attributes;
    memset(file, 0, sizeof(*file));
    pthread_rwlockattr_init(&attributes);
    pthread_rwlockattr_setkind_np(&attributes, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(&file->replace_lock, &attributes);
    pthread_rwlockattr_destroy(&attributes);
    pthread_mutex_init(&file->lock, NULL);
}

void queue_file_fini(struct queue_file *file)
{
    if (file->file)
        file->file->ops->close(file->file);
    pthread_mutex_destroy(&file->lock);
    pthread_rwlock_destroy(&file->replace_lock);
}

/* ---- streams ---- */

struct queue_stream *queue_stream_open(struct queue_file *file, struct queue_key key, uint64_t floor)
{
    struct queue_stream *stream = calloc(1, sizeof(*stream));
    if (!stream)
        return NULL;
    atomic_init(&stream->floor, floor);
    pthread_mutex_lock(&file->lock);
    if (key.epoch == 0)
        key.epoch = file->last_epoch = file->last_epoch % UINT32_MAX + 1;
    file->last_epoch = (uint32_t)max_u64(file->last_epoch, key.epoch);
    stream->key = key;
    HASH_ADD(hh, file->streams, key, sizeof(key), stream);
    pthread_mutex_unlock(&file->lock);
    if (!stream->insert_failed)
        return stream;
    free(stream);
    return NULL;
}

void queue_stream_close(struct queue_file *file, struct queue_stream *stream)
{
    if (!stream)
        return;
    pthread_mutex_lock(&file->lock);
    HASH_DEL(file->streams, stream);
    pthread_mutex_unlock(&file->lock);
    free(stream);
}

uint32_t queue_stream_epoch(const struct queue_stream *stream)
{
    return stream ? (uint32_t)stream->key.epoch : 0;
}

void queue_stream_set_floor(struct queue_stream *stream, uint64_t floor)
{
    atomic_store(&stream->floor, floor);
}

static struct queue_stream *find_stream(const struct queue_file *file, const struct queue_key *key)
{
    struct queue_stream *stream;
    /* NOLINTNEXTLINE(clang-analyzer-core.UndefinedBinaryOperatorResult): the hash reads the whole key by bytes */
    HASH_FIND(hh, file->streams, key, sizeof(*key), stream);
    return stream;
}

/* ---- reading ---- */

/* `record` is NULL for bytes that are neither a record nor blank. Returns 0 or a negated errno. */
typedef int record_visit(const struct queue_record *record, uint64_t place, void *context);

static int scan(struct io_file *from, uint64_t log_id, uint64_t end, record_visit *visit, void *context)
{
    uint8_t window[WINDOW_BYTES];
    int rc = 0;
    for (uint64_t start = FILE_HEADER_BYTES; rc == 0 && start < end; start += WINDOW_BYTES) {
        rc = io_read_padded(from, window, WINDOW_BYTES, start);
        for (size_t at = 0; rc == 0 && at < WINDOW_BYTES && start + at < end; at += QUEUE_RECORD_BYTES) {
            struct queue_record record;
            if (!bytes_are_zero(window + at, QUEUE_RECORD_BYTES))
                rc = visit(queue_record_decode(window + at, log_id, &record) ? &record : NULL, start + at, context);
        }
    }
    return rc;
}

/* Adds the record to the totals of its stream. Returns that stream if the record has a range, or else NULL. */
static struct queue_stream *fold_totals(const struct queue_file *file, const struct queue_record *record)
{
    struct queue_stream *stream = record ? find_stream(file, &record->key) : NULL;
    if (!stream || record->kind == QUEUE_MOVING)
        return NULL;
    if (record->kind == QUEUE_TOTALS) {
        stream->totals = record->totals;
        return NULL;
    }
    stream->totals.dead_letters += record->kind == QUEUE_MOVED;
    return stream;
}

static int fold_record(const struct queue_record *record, uint64_t place, void *file)
{
    (void)place;
    struct queue_stream *stream = fold_totals(file, record);
    return !stream || claims_apply(&stream->claims, record) ? 0 : -ENOMEM;
}

static void drop_folds(struct queue_file *file)
{
    for (struct queue_stream *stream = file->streams; stream; stream = stream->hh.next)
        outstanding_clear(&stream->claims.outstanding);
}

/* Fills the claims and totals of every stream from the file. */
static int fold(struct queue_file *file)
{
    for (struct queue_stream *stream = file->streams; stream; stream = stream->hh.next)
        stream->claims = (struct claims){.position.sequence = atomic_load(&stream->floor)};
    return scan(file->file, file->log_id, file->end, fold_record, file);
}

static int gather_done(const struct queue_record *record, uint64_t place, void *file)
{
    (void)place;
    struct queue_stream *stream = fold_totals(file, record);
    if (!stream || record->kind == QUEUE_DELIVERIES)
        return 0;
    return compaction_add_done(&stream->compaction, record->range.first, record->range.end) ? 0 : -ENOMEM;
}

static int gather_deliveries(const struct queue_record *record, uint64_t place, void *file)
{
    (void)place;
    struct queue_stream *stream = record && record->kind == QUEUE_DELIVERIES ? find_stream(file, &record->key) : NULL;
    return !stream || compaction_add_deliveries(&stream->compaction, record) ? 0 : -ENOMEM;
}

/* Fills the compaction and totals of every stream from the file. */
static int gather(struct queue_file *file)
{
    for (struct queue_stream *stream = file->streams; stream; stream = stream->hh.next) {
        stream->compaction.floor = atomic_load(&stream->floor);
        stream->totals = (struct queue_totals){0};
    }
    if (!file->file)
        return 0;
    int rc = scan(file->file, file->log_id, file->end, gather_done, file);
    for (struct queue_stream *stream = file->streams; stream; stream = stream->hh.next)
        compaction_merge(&stream->compaction);
    return rc == 0 ? scan(file->file, file->log_id, file->end, gather_deliveries, file) : rc;
}

/* ---- writing ---- */

static int write_header(const struct queue_file *file, struct io_file *to)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    file_header_encode(&(struct file_header){.kind = FILE_QUEUE,
                                             .compatible = FORMAT_COMPATIBLE,
                                             .log_id = file->log_id,
                                             .created_ns = clock_realtime_ns()},
                       bytes);
    return io_full_write_bytes(to, bytes, sizeof(bytes), 0);
}

static int write_zeros(struct io_file *to, uint64_t place, uint64_t end)
{
    int rc = 0;
    for (; rc == 0 && place < end; place += GROW_BYTES)
        rc = io_full_write_bytes(to, zeros, (size_t)min_u64(GROW_BYTES, end - place), place);
    return rc;
}

static int write_records(const struct queue_file *file, struct io_file *to, const struct queue_key *key,
                         const struct queue_record *records, size_t count, uint64_t place)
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
            queue_record_encode(&record, file->log_id, window + used);
        }
        rc = io_full_write_bytes(to, window, used, place);
        place += used;
    }
    return rc;
}

struct rewriting {
    const struct queue_file *file;
    struct io_file *to;
    const struct queue_stream *stream;
    uint64_t *end;
};

static int write_more(const struct queue_records *records, void *context)
{
    const struct rewriting *rewriting = context;
    uint64_t place = *rewriting->end;
    *rewriting->end += records->count * QUEUE_RECORD_BYTES;
    return write_records(rewriting->file, rewriting->to, &rewriting->stream->key, records->items, records->count,
                         place);
}

static int write_stream(struct rewriting rewriting)
{
    struct queue_record totals = {.kind = QUEUE_TOTALS, .totals = rewriting.stream->totals};
    int rc = compaction_list(&rewriting.stream->compaction, write_more, &rewriting);
    if (rc == 0 && !bytes_are_zero(&totals.totals, sizeof(totals.totals)))
        rc = write_more(&(struct queue_records){.items = &totals, .count = 1}, &rewriting);
    return rc;
}

static int write_compact(struct queue_file *file, struct io_file *to, uint64_t *end)
{
    int rc = gather(file);
    *end = FILE_HEADER_BYTES;
    if (rc == 0)
        rc = write_header(file, to);
    for (struct queue_stream *stream = file->streams; stream; stream = stream->hh.next) {
        if (rc == 0)
            rc = write_stream((struct rewriting){file, to, stream, end});
        compaction_free(&stream->compaction);
    }
    if (rc == 0)
        rc = write_zeros(to, *end, round_up(*end + 1, GROW_BYTES));
    return rc == 0 ? sync_figures_note_error(file->figures, to->ops->sync(to)) : rc;
}

/* Creates the file, or replaces it with a compact one. Needs both locks. */
static int replace_locked(struct queue_file *file)
{
    struct io *io = file->io;
    struct io_file *fresh = NULL;
    uint64_t end;
    int rc = io->ops->open(io, QUEUE_FILE_NEW_NAME, IO_CREATE, &fresh);
    if (rc == -EEXIST && (rc = io->ops->unlink(io, QUEUE_FILE_NEW_NAME)) == 0)
        rc = io->ops->open(io, QUEUE_FILE_NEW_NAME, IO_CREATE, &fresh);
    if (rc != 0)
        return rc;
    rc = write_compact(file, fresh, &end);
    if (rc == 0)
        rc = io->ops->rename(io, QUEUE_FILE_NEW_NAME, QUEUE_FILE_NAME);
    if (rc != 0) {
        fresh->ops->close(fresh);
        (void)io->ops->unlink(io, QUEUE_FILE_NEW_NAME);
        return rc;
    }
    if (file->file)
        file->file->ops->close(file->file);
    file->file = fresh;
    file->end = end;
    file->size = round_up(end + 1, GROW_BYTES);
    file->compact_at = max_u64(COMPACT_MIN_BYTES, end * COMPACT_FACTOR);
    sync_point_init(&file->sync, fresh, file->figures);
    /* A crash may bring the old file back until this succeeds, so no record in the new one may count as durable. */
    rc = sync_figures_note_error(file->figures, io->ops->sync_directory(io));
    atomic_store(&file->sync.failed, rc);
    return rc;
}

/*
 * Compaction drops QUEUE_MOVING records and gives all others new places. So it waits while a dead letter is being
 * moved: a crash needs that move's record, and the move will write its result to the place after that record.
 */
static bool needs_replacing_locked(const struct queue_file *file)
{
    return !file->file ||
           (file->end >= file->compact_at && atomic_load(&file->moves) == 0 && sync_point_failed(&file->sync) == 0);
}

/* Takes replace_lock shared and the lock, with a file that is ready for records. On failure it holds neither. */
static int lock_for_writing(struct queue_file *file)
{
    for (;;) {
        pthread_rwlock_rdlock(&file->replace_lock);
        pthread_mutex_lock(&file->lock);
        if (!needs_replacing_locked(file))
            return 0;
        pthread_mutex_unlock(&file->lock);
        pthread_rwlock_unlock(&file->replace_lock);

        pthread_rwlock_wrlock(&file->replace_lock);
        pthread_mutex_lock(&file->lock);
        int rc = needs_replacing_locked(file) ? replace_locked(file) : 0;
        bool usable = file->file != NULL;
        if (rc != 0)
            file->compact_at = file->end + COMPACT_MIN_BYTES; /* the old file still works */
        pthread_mutex_unlock(&file->lock);
        pthread_rwlock_unlock(&file->replace_lock);
        if (!usable)
            return rc;
    }
}

static int make_room_locked(struct queue_file *file, uint64_t bytes)
{
    uint64_t size = round_up(file->end + bytes, GROW_BYTES);
    if (file->end + bytes <= file->size)
        return 0;
    int rc = write_zeros(file->file, max_u64(file->size, file->end), size);
    if (rc == 0)
        file->size = size;
    return rc;
}

/* A QUEUE_MOVING record comes alone. It reserves the place after it and counts as an unfinished move. */
static int append(struct queue_file *file, const struct queue_stream *stream, const struct queue_record *records,
                  size_t count, bool sync, uint64_t *place)
{
    bool is_move = records[0].kind == QUEUE_MOVING;
    uint64_t bytes = (count + is_move) * QUEUE_RECORD_BYTES, ticket = 0;
    int rc = lock_for_writing(file);
    if (rc != 0)
        return rc;
    *place = file->end;
    rc = sync_point_failed(&file->sync);
    if (rc == 0)
        rc = make_room_locked(file, bytes);
    bool begun = rc == 0;
    if (begun) {
        file->end += bytes;
        rc = write_records(file, file->file, &stream->key, records, count, *place);
        ticket = sync_point_note_write(&file->sync);
    }
    pthread_mutex_unlock(&file->lock);
    if (rc == 0 && sync && !file->skips_syncs)
        rc = sync_point_wait(&file->sync, ticket);
    /* The caller hears of a failure, so the next open should not find these records and act on them. */
    if (rc != 0 && begun)
        (void)write_zeros(file->file, *place, *place + bytes);
    if (rc == 0 && is_move)
        atomic_fetch_add(&file->moves, 1);
    pthread_rwlock_unlock(&file->replace_lock);
    return rc;
}

enum walrus_code queue_file_append(struct queue_file *file, const struct queue_stream *stream,
                                   const struct queue_records *records, bool sync, struct walrus_error *error)
{
    uint64_t place;
    int rc = records->failed ? -ENOMEM : 0;
    if (rc == 0 && records->count > 0)
        rc = append(file, stream, records->items, records->count, sync, &place);
    return rc == 0 ? WALRUS_OK : error_system(error, rc, "write %s", QUEUE_FILE_NAME);
}

enum walrus_code queue_file_sync(struct queue_file *file, struct walrus_error *error)
{
    pthread_rwlock_rdlock(&file->replace_lock);
    /* A file that has replaced the old one has no write to wait for, even if its name did not become durable. */
    int rc = atomic_load(&file->sync.failed);
    if (rc == 0 && file->file)
        rc = sync_point_wait_all(&file->sync);
    pthread_rwlock_unlock(&file->replace_lock);
    return rc == 0 ? WALRUS_OK : error_system(error, rc, "sync %s", QUEUE_FILE_NAME);
}

/* ---- moves ---- */

enum walrus_code queue_file_begin_move(struct queue_file *file, const struct queue_stream *stream,
                                       const struct queue_move *move, uint64_t *place, struct walrus_error *error)
{
    int rc = append(file, stream, &(struct queue_record){.kind = QUEUE_MOVING, .move = *move}, 1, true, place);
    return rc == 0 ? WALRUS_OK : error_system(error, rc, "write %s", QUEUE_FILE_NAME);
}

static int write_moved(struct queue_file *file, const struct queue_key *key, uint64_t sequence, uint64_t move_place)
{
    struct queue_record moved = {.kind = QUEUE_MOVED, .range = {sequence, sequence + 1, 0}};
    return write_records(file, file->file, key, &moved, 1, move_place + QUEUE_RECORD_BYTES);
}

void queue_file_commit_move(struct queue_file *file, const struct queue_stream *stream, uint64_t sequence,
                            uint64_t place)
{
    pthread_rwlock_rdlock(&file->replace_lock);
    int rc = write_moved(file, &stream->key, sequence, place);
    uint64_t ticket = sync_point_note_write(&file->sync);
    if (rc == 0 && (file->skips_syncs || sync_point_wait(&file->sync, ticket) == 0))
        atomic_fetch_sub(&file->moves, 1);
    pthread_rwlock_unlock(&file->replace_lock);
}

void queue_file_abandon_move(struct queue_file *file)
{
    atomic_fetch_sub(&file->moves, 1);
}

/* ---- loading ---- */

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
    return write_zeros(file->file, place, place + QUEUE_RECORD_BYTES);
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
    return write_moved(file, &record->key, record->move.sequence, place);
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
    if (record->kind == QUEUE_TOTALS || !find_stream(file, &record->key))
        return 0;
    /*
     * A power cut can lose a topic's last entries, and new entries then get their sequences. A record must not apply to
     * those, so it is cut back to the end of the topic.
     */
    uint64_t end = record->kind == QUEUE_MOVING ? record->move.sequence + 1 : record->range.end;
    uint64_t topic_end = loading->loader->topic_end(&record->key, loading->loader->context);
    struct queue_record shorter = *record;
    bool is_shorter = shorten_delay(&shorter);
    if (end <= topic_end && !is_shorter)
        return record->kind == QUEUE_MOVING ? settle_move(loading, record, place) : 0;
    if (record->kind == QUEUE_MOVING || record->range.first >= topic_end)
        return erase(file, place);
    shorter.range.end = min_u64(end, topic_end);
    return write_records(file, file->file, &record->key, &shorter, 1, place);
}

/* *size is the size of the file. *valid: whether its header is. */
static enum walrus_code read_header(struct io_file *from, uint64_t log_id, uint64_t *size, bool *valid,
                                    struct walrus_error *error)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    struct file_header header;
    int rc = from->ops->size(from, size);
    if (rc == 0)
        rc = io_read_padded(from, bytes, sizeof(bytes), 0);
    if (rc != 0)
        return error_system(error, rc, "read %s", QUEUE_FILE_NAME);
    enum file_header_verdict verdict = file_header_decode(bytes, FILE_QUEUE, &header);
    if (verdict == FILE_HEADER_VERSION)
        return error_set(error, WALRUS_E_VERSION, 0, "%s was written by a newer version; upgrade walrus",
                         QUEUE_FILE_NAME);
    *valid = verdict == FILE_HEADER_OK && header.log_id == log_id;
    return WALRUS_OK;
}

static enum walrus_code check_file(struct loading *loading)
{
    struct queue_file *file = loading->file;
    bool valid = true;
    (void)file->file->ops->drop_cache(file->file, 0, 0);
    enum walrus_code code = read_header(file->file, file->log_id, &file->size, &valid, loading->error);
    if (code != WALRUS_OK)
        return code;
    /* Records do not depend on the header: their checksums include the log's id. */
    loading->invalid += !valid;
    int rc = valid ? 0 : write_header(file, file->file);
    if (rc == 0)
        rc = scan(file->file, file->log_id, file->size, check_record, loading);
    /* Consumers will rely on what was read, so it must survive a second crash. */
    if (rc == 0)
        rc = sync_point_wait(&file->sync, sync_point_note_write(&file->sync));
    if (rc == 0)
        rc = fold(file);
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
    file->compact_at = COMPACT_MIN_BYTES;
    *invalid = 0;
    int rc = io->ops->open(io, QUEUE_FILE_NAME, 0, &opened);
    if (rc != 0)
        return rc == -ENOENT ? WALRUS_OK : error_system(error, rc, "open %s", QUEUE_FILE_NAME);
    file->file = opened;
    sync_point_init(&file->sync, opened, figures);
    enum walrus_code code = check_file(&loading);
    for (struct queue_stream *stream = file->streams; code == WALRUS_OK && stream; stream = stream->hh.next) {
        loader->restore(&stream->key, &stream->claims, &stream->totals, loader->context);
        stream->claims = (struct claims){0};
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
    uint64_t size = 0;
    bool valid = true;
    *invalid = 0;
    int rc = io->ops->open(io, QUEUE_FILE_NAME, IO_READ_ONLY, &opened);
    if (rc != 0)
        return rc == -ENOENT ? WALRUS_OK : error_system(error, rc, "open %s", QUEUE_FILE_NAME);
    enum walrus_code code = read_header(opened, log_id, &size, &valid, error);
    *invalid = !valid;
    if (code == WALRUS_OK && (rc = scan(opened, log_id, size, count_invalid, invalid)) != 0)
        code = error_system(error, rc, "read %s", QUEUE_FILE_NAME);
    opened->ops->close(opened);
    return code;
}
