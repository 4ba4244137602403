#include "store/queue/queue_file.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/error.h"
#include "format/file_header.h"
#include "io/ballast.h"
#include "store/files/must.h"
#include "store/queue/queue_compact.h"

/* Records overwrite zeros, so that their sync needs no journal commit of the file system. */
#define GROW_BYTES 16384U
/* A larger growth reserves its space first, so that it fails before it has written all that is free. */
#define LARGE_GROWTH_BYTES 65536U
#define REUSE_STEP_MIN_BYTES 1024U
/* A compaction inside the file needs room for a copy. A crash can leave that copy, so there is room for another. */
#define SPARE_COPIES 2U
#define PAGE_BYTES 4096U

void queue_file_init(struct queue_file *file)
{
    pthread_rwlockattr_t attributes;
    memset(file, 0, sizeof(*file));
    pthread_rwlockattr_init(&attributes);
    pthread_rwlockattr_setkind_np(&attributes, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(&file->replace_lock, &attributes);
    pthread_rwlockattr_destroy(&attributes);
    pthread_mutex_init(&file->lock, NULL);
    pthread_cond_init(&file->move_ended, NULL);
    file->rounds.home = (struct journal_home){.sync = &file->sync, .settle = sync_point_settle};
}

void queue_file_fini(struct queue_file *file)
{
    if (file->file)
        file->file->ops->close(file->file);
    pthread_cond_destroy(&file->move_ended);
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

bool queue_stream_was_loaded(const struct queue_stream *stream)
{
    return stream && stream->was_loaded && !queue_stream_has_stale_delays(stream);
}

void queue_stream_note_stale_delays(struct queue_stream *stream)
{
    if (stream)
        atomic_store(&stream->has_stale_delays, true);
}

bool queue_stream_has_stale_delays(const struct queue_stream *stream)
{
    return stream && atomic_load(&stream->has_stale_delays);
}

void queue_stream_set_floor(struct queue_stream *stream, uint64_t floor)
{
    atomic_store(&stream->floor, floor);
}

/* ---- space ---- */

/* The size that leaves room for compact copies of the records after `end`. */
static uint64_t size_for(uint64_t end, uint64_t compact_bytes)
{
    return round_up(end + SPARE_COPIES * max_u64(GROW_BYTES, compact_bytes), GROW_BYTES);
}

/* Records up to here leave that room in a file that cannot grow. */
static uint64_t safe_end_locked(const struct queue_file *file)
{
    return file->size / (SPARE_COPIES + 1);
}

/* A failure gives back what it has taken, because dead letters and producers need that space. */
static int grow_locked(struct queue_file *file, uint64_t size)
{
    uint64_t from = max_u64(file->size, file->end);
    int rc = 0;
    if (size <= file->size)
        return 0;
    if (size > from + LARGE_GROWTH_BYTES)
        rc = file->file->ops->allocate(file->file, from, size - from);
    if (rc == 0)
        rc = queue_io_write_zeros(file->file, from, size);
    if (rc == 0)
        file->size = size;
    else if (io_lacks_room(rc))
        (void)file->file->ops->truncate(file->file, from);
    return rc;
}

/* For space that the file cannot do without. */
static int grow_from_ballast_locked(struct queue_file *file, uint64_t size)
{
    struct ballast_draw draw = {file->io->ballast, BALLAST_FOR_CONSUMER, size - min_u64(size, file->size), 0};
    int rc;
    do
        rc = grow_locked(file, size);
    while (ballast_retry(&draw, io_lacks_room(rc)));
    return rc;
}

/* Grows the file ahead of `bytes` more. */
static int grow_ahead_locked(struct queue_file *file, uint64_t bytes)
{
    return grow_locked(file, size_for(file->end + bytes, file->compact_bytes));
}

static int open_new(struct io *io, struct io_file **opened)
{
    int rc = io->ops->open(io, QUEUE_FILE_NEW_NAME, IO_CREATE, opened);
    if (rc != -EEXIST)
        return rc;
    if (io->ops->open(io, QUEUE_FILE_NEW_NAME, 0, opened) == 0)
        return 0;
    rc = io->ops->unlink(io, QUEUE_FILE_NEW_NAME);
    return rc == 0 ? io->ops->open(io, QUEUE_FILE_NEW_NAME, IO_CREATE, opened) : rc;
}

static int sync_locked(struct queue_file *file)
{
    return sync_point_wait(&file->sync, sync_point_note_write(&file->sync));
}

/*
 * Call it before a record is overwritten, which a replay of the journal would undo. The file first holds all records by
 * itself, and then gets a new edition.
 */
static int leave_journal_locked(struct queue_file *file)
{
    if (!file->rounds.is_in_journal)
        return 0;
    int rc = sync_locked(file);
    if (rc != 0)
        return rc;
    rc = queue_io_write_header(file->file, file->log_id, ++file->rounds.edition);
    if (rc == 0)
        rc = sync_locked(file);
    file->rounds.is_in_journal = file->rounds.has_unsure_header = rc != 0;
    return rc;
}

/* A full XFS needs far more space for a new name than for the first records, so the first file gets its name early. */
static void prepare_locked(struct queue_file *file)
{
    struct io_file *first = NULL;
    uint64_t old_size = file->size;
    if (!file->file && open_new(file->io, &first) == 0)
        first->ops->close(first);
    if (file->file && grow_ahead_locked(file, 0) == 0 && file->size != old_size)
        (void)sync_locked(file);
}

void queue_file_keep_room(struct queue_file *file)
{
    if (file->is_replica || !file->io || atomic_exchange(&file->expects_jobs, true))
        return;
    pthread_rwlock_rdlock(&file->replace_lock);
    pthread_mutex_lock(&file->lock);
    prepare_locked(file);
    pthread_mutex_unlock(&file->lock);
    pthread_rwlock_unlock(&file->replace_lock);
    ballast_fill(file->io->ballast);
    (void)sync_figures_note_error(file->figures, ballast_sync(file->io->ballast));
}

void queue_file_drop_room(struct queue_file *file)
{
    atomic_store(&file->expects_jobs, false);
    if (!file->file)
        (void)file->io->ops->unlink(file->io, QUEUE_FILE_NEW_NAME);
}

/* ---- compaction; these need both locks ---- */

/* Writes zeros from `place` to *size, and lowers *size to what the disk has space for. */
static int write_zeros_that_fit(struct io_file *to, uint64_t place, uint64_t *size)
{
    int rc = queue_io_write_zeros(to, place, *size);
    if (!io_lacks_room(rc))
        return rc;
    for (rc = 0; rc == 0 && place < *size;) {
        uint64_t page_end = round_up(place + 1, PAGE_BYTES);
        rc = queue_io_write_zeros(to, place, page_end);
        if (rc == 0)
            place = page_end;
    }
    *size = place;
    return io_lacks_room(rc) ? 0 : rc;
}

static int write_compact(struct queue_file *file, struct io_file *to, uint64_t *end, uint64_t *joined_end,
                         uint64_t *size)
{
    struct queue_compact compact = {.streams = file->streams,
                                    .log_id = file->log_id,
                                    .from = file->file,
                                    .from_end = file->end,
                                    .to = to,
                                    .to_end = FILE_HEADER_BYTES,
                                    .to_limit = UINT64_MAX};
    uint64_t old_size = 0;
    int rc = queue_io_write_header(to, file->log_id, file->rounds.edition + 1);
    if (rc == 0)
        rc = queue_compact(&compact);
    *end = compact.to_end;
    *joined_end = *end - compact.joinable_bytes;
    *size = size_for(*end, *joined_end);
    /* A small first file is better than none, but a file must not replace one that has more room. */
    if (rc == 0)
        rc = file->file ? queue_io_write_zeros(to, *end, *size) : write_zeros_that_fit(to, *end, size);
    if (rc == 0)
        rc = to->ops->size(to, &old_size);
    if (rc == 0 && old_size > *size) /* an interrupted compaction has left it */
        rc = to->ops->truncate(to, *size);
    return rc == 0 ? sync_figures_note_error(file->figures, to->ops->sync(to)) : rc;
}

static void note_compact_locked(struct queue_file *file, uint64_t end, uint64_t joined_end)
{
    file->end = file->rounds.durable_end = end;
    file->rounds.durable_size = file->size;
    file->compact_bytes = joined_end;
    file->compact_at = max_u64(QUEUE_COMPACT_MIN_BYTES, end * QUEUE_COMPACT_FACTOR);
    file->reuse_wait = 0;
}

/*
 * `fresh` has the name now. A crash may bring the old file back until the directory is synced. So until then the
 * journal settles the old one, and after a failure no record in the new one may count as durable.
 */
static int switch_file_locked(struct queue_file *file, struct io_file *fresh)
{
    struct io_file *old = file->file;
    if (!old)
        sync_point_init(&file->sync, fresh, file->figures);
    int rc = sync_figures_note_error(file->figures, file->io->ops->sync_directory(file->io));
    if (rc != 0)
        atomic_store(&file->sync.failed, rc);
    sync_point_replace_file(&file->sync, fresh);
    if (rc == 0)
        atomic_store(&file->sync.synced, atomic_load(&file->sync.written));
    if (old)
        old->ops->close(old);
    file->file = fresh;
    file->rounds.edition++;
    file->rounds.is_in_journal = file->rounds.has_unsure_header = false;
    return rc;
}

/* Creates the file, or replaces it with a compact one. */
static int replace_locked(struct queue_file *file)
{
    struct io *io = file->io;
    struct io_file *fresh = NULL;
    uint64_t end = 0;
    uint64_t joined_end = 0;
    uint64_t size = 0;
    int rc = open_new(io, &fresh);
    if (rc != 0)
        return rc;
    rc = write_compact(file, fresh, &end, &joined_end, &size);
    MUST(atomic_load(&file->moves) == 0);
    if (rc == 0)
        rc = io->ops->rename(io, QUEUE_FILE_NEW_NAME, QUEUE_FILE_NAME);
    if (rc != 0) {
        fresh->ops->close(fresh);
        if (file->file) /* otherwise its name is kept for the next try */
            (void)io->ops->unlink(io, QUEUE_FILE_NEW_NAME);
        return rc;
    }
    rc = switch_file_locked(file, fresh);
    file->size = size;
    note_compact_locked(file, end, joined_end);
    return rc;
}

/*
 * Compacts the file inside its own space, which no other writer on the disk can take. The compact records first follow
 * the old ones, then replace them, and then the first copy is erased. So a complete copy is durable at all times.
 */
static int reuse_locked(struct queue_file *file)
{
    uint64_t old_end = file->end;
    uint64_t limit = min_u64(file->size, 2 * old_end - FILE_HEADER_BYTES);
    struct queue_compact copy = {.streams = file->streams,
                                 .log_id = file->log_id,
                                 .from = file->file,
                                 .from_end = old_end,
                                 .to = file->file,
                                 .to_end = old_end,
                                 .to_limit = limit,
                                 .joins_delays = true};
    int rc = leave_journal_locked(file);
    if (rc == 0)
        rc = queue_compact(&copy);
    uint64_t bytes = copy.to_end - old_end;
    if (rc != 0 && queue_io_write_zeros(file->file, old_end, copy.to_end) == 0)
        return rc;
    file->end = copy.to_end;
    MUST(rc != 0 || FILE_HEADER_BYTES + bytes <= old_end); /* the second copy must not reach the first */
    if (rc == 0)
        rc = sync_locked(file);
    if (rc == 0)
        rc = queue_io_copy(file->file, old_end, FILE_HEADER_BYTES, bytes);
    if (rc == 0)
        rc = queue_io_write_zeros(file->file, FILE_HEADER_BYTES + bytes, old_end);
    if (rc == 0)
        rc = sync_locked(file);
    if (rc == 0)
        rc = queue_io_write_zeros(file->file, old_end, copy.to_end);
    if (rc == 0)
        rc = sync_locked(file);
    if (rc == 0)
        note_compact_locked(file, FILE_HEADER_BYTES + bytes, FILE_HEADER_BYTES + bytes);
    return rc;
}

/* ---- appending ---- */

/*
 * Compaction drops QUEUE_MOVING records and gives all others new places. So it waits while a dead letter is being
 * moved: a crash needs that move's record, and the move will write its result to the place after that record.
 */
static bool may_compact_locked(const struct queue_file *file)
{
    return atomic_load(&file->moves) == 0 && sync_point_failed(&file->sync) == 0;
}

static bool needs_replacing_locked(const struct queue_file *file)
{
    return !file->file || (file->end >= file->compact_at && may_compact_locked(file));
}

/* A compaction reads the whole file, so it must not come with every record. */
static uint64_t reuse_step_locked(const struct queue_file *file)
{
    return max_u64(REUSE_STEP_MIN_BYTES, file->end / 8);
}

/* Grows the file ahead of `bytes` more. True: the disk is full, and the file should make room in its own space. */
static bool needs_reusing_locked(struct queue_file *file, uint64_t bytes)
{
    bool is_due = file->end + bytes > safe_end_locked(file) && file->reuse_wait == 0 && may_compact_locked(file);
    if (!is_due && file->grow_wait > 0)
        return false;
    bool is_full = io_lacks_room(grow_ahead_locked(file, bytes));
    file->grow_wait = is_full ? reuse_step_locked(file) : 0;
    return is_full && is_due;
}

static int create_locked(struct queue_file *file)
{
    struct ballast_draw draw = {file->io->ballast, BALLAST_FOR_CONSUMER, PAGE_BYTES, 0};
    int rc;
    do
        rc = replace_locked(file);
    while (ballast_retry(&draw, !file->file && io_lacks_room(rc)));
    return rc;
}

/* On a full disk: compacts the file in place, and grows it if that leaves too little room for the next compaction. */
static void make_room_locked(struct queue_file *file, uint64_t bytes)
{
    if (file->end > FILE_HEADER_BYTES)
        (void)reuse_locked(file);
    uint64_t needed = (SPARE_COPIES + 1) * (file->end + bytes + reuse_step_locked(file));
    (void)grow_from_ballast_locked(file, round_up(needed, PAGE_BYTES));
    file->reuse_wait = reuse_step_locked(file);
}

/* Fails only if there is no file afterwards. */
static int compact(struct queue_file *file, uint64_t bytes)
{
    int rc = 0;
    pthread_rwlock_wrlock(&file->replace_lock);
    pthread_mutex_lock(&file->lock);
    if (!file->file)
        rc = create_locked(file);
    else if (needs_replacing_locked(file))
        rc = replace_locked(file);
    if (rc != 0)
        file->compact_at = file->end + QUEUE_COMPACT_MIN_BYTES; /* the old file still works */
    if (file->file) {
        rc = 0;
        if (needs_reusing_locked(file, bytes))
            make_room_locked(file, bytes);
    }
    pthread_mutex_unlock(&file->lock);
    pthread_rwlock_unlock(&file->replace_lock);
    return rc;
}

/* Takes replace_lock shared and the lock, with a file that is ready for records. On failure it holds neither. */
static int lock_for_writing(struct queue_file *file, uint64_t bytes)
{
    pthread_rwlock_rdlock(&file->replace_lock);
    pthread_mutex_lock(&file->lock);
    /* Records count even if they find no space, so that a full file is tried again. */
    file->reuse_wait -= min_u64(file->reuse_wait, bytes);
    file->grow_wait -= min_u64(file->grow_wait, bytes);
    if (!needs_replacing_locked(file) && !needs_reusing_locked(file, bytes))
        return 0;
    pthread_mutex_unlock(&file->lock);
    pthread_rwlock_unlock(&file->replace_lock);
    int rc = compact(file, bytes);
    if (rc != 0)
        return rc;
    pthread_rwlock_rdlock(&file->replace_lock);
    pthread_mutex_lock(&file->lock);
    return 0;
}

/* Each QUEUE_MOVING record reserves the place after it. */
#define MOVE_BYTES (UINT64_C(2) * QUEUE_RECORD_BYTES)

static int write_records(struct queue_file *file, const struct queue_stream *stream, const struct queue_record *records,
                         size_t count, uint64_t place)
{
    if (records[0].kind != QUEUE_MOVING)
        return queue_io_write(file->file, file->log_id, &stream->key, records, count, place);
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < count; i++)
        rc = queue_io_write(file->file, file->log_id, &stream->key, &records[i], 1, place + i * MOVE_BYTES);
    return rc;
}

/* Needs replace_lock. Returns 0 if no crash can bring the records back. */
static int erase_durably(struct queue_file *file, uint64_t place, uint64_t bytes)
{
    pthread_mutex_lock(&file->lock);
    const int leave_rc = leave_journal_locked(file);
    int rc = queue_io_write_zeros(file->file, place, place + bytes);
    uint64_t ticket = sync_point_note_write(&file->sync);
    pthread_mutex_unlock(&file->lock);
    if (rc == 0)
        rc = leave_rc;
    return rc == 0 && !file->is_replica ? sync_point_wait(&file->sync, ticket) : rc;
}

enum append_mode {
    APPEND_UNSYNCED,
    APPEND_SYNCED,
    APPEND_FOR_ROUND, /* unsynced, and counts as an unfinished move */
};

/* QUEUE_MOVING records come with no others, and together count as one unfinished move. */
static int append(struct queue_file *file, const struct queue_stream *stream, const struct queue_record *records,
                  size_t count, enum append_mode mode, uint64_t *place)
{
    bool is_move = records[0].kind == QUEUE_MOVING;
    uint64_t bytes = count * (is_move ? MOVE_BYTES : QUEUE_RECORD_BYTES);
    uint64_t ticket = 0;
    int rc = lock_for_writing(file, bytes);
    if (rc != 0)
        return rc;
    *place = file->end;
    rc = sync_point_failed(&file->sync);
    if (rc == 0 && file->end + bytes > file->size)
        rc = grow_from_ballast_locked(file, round_up(file->end + bytes, PAGE_BYTES));
    bool begun = rc == 0;
    if (begun) {
        file->end += bytes;
        rc = write_records(file, stream, records, count, *place);
        ticket = sync_point_note_write(&file->sync);
    }
    pthread_mutex_unlock(&file->lock);
    if (rc == 0 && mode == APPEND_SYNCED && !file->is_replica)
        rc = sync_point_wait(&file->sync, ticket);
    /* The caller hears of a failure, so the next open should not find these records and act on them. */
    bool has_results = is_move && records[0].move.end != 0;
    if (rc != 0 && begun && !has_results)
        (void)queue_io_write_zeros(file->file, *place, *place + bytes);
    else if (rc != 0 && (!begun || erase_durably(file, *place, bytes) == 0))
        *place = 0;
    if (rc == 0 && (is_move || mode == APPEND_FOR_ROUND))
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
        rc = append(file, stream, records->items, records->count, sync ? APPEND_SYNCED : APPEND_UNSYNCED, &place);
    return rc == 0 ? WALRUS_OK : error_system(error, rc, "write %s", QUEUE_FILE_NAME);
}

/* Makes room for the records, and lowers `*count` to those that leave the space of the next compaction. */
static int find_room(struct queue_file *file, size_t *count)
{
    uint64_t bytes = *count * QUEUE_RECORD_BYTES;
    int rc = lock_for_writing(file, bytes);
    if (rc != 0)
        return rc;
    uint64_t room = safe_end_locked(file) - min_u64(safe_end_locked(file), file->end);
    rc = grow_ahead_locked(file, bytes);
    if (io_lacks_room(rc) && room >= min_u64(bytes, reuse_step_locked(file))) {
        *count = min_u64(bytes, room) / QUEUE_RECORD_BYTES;
        rc = 0;
    }
    pthread_mutex_unlock(&file->lock);
    pthread_rwlock_unlock(&file->replace_lock);
    return rc;
}

static bool lacks_room(struct queue_file *file, uint64_t bytes)
{
    pthread_rwlock_rdlock(&file->replace_lock);
    pthread_mutex_lock(&file->lock);
    bool is_full = file->file && io_lacks_room(grow_ahead_locked(file, bytes));
    pthread_mutex_unlock(&file->lock);
    pthread_rwlock_unlock(&file->replace_lock);
    return is_full;
}

void queue_file_compact_late(struct queue_file *file)
{
    pthread_mutex_lock(&file->lock);
    file->compact_at = max_u64(file->compact_at, QUEUE_COMPACT_LATE_BYTES);
    pthread_mutex_unlock(&file->lock);
}

void queue_file_put_off_replacing(struct queue_file *file, const struct queue_records *records)
{
    pthread_mutex_lock(&file->lock);
    for (size_t i = 0; i < records->count; i++)
        if (records->items[i].kind == QUEUE_DELIVERIES)
            file->compact_at += QUEUE_RECORD_BYTES;
    pthread_mutex_unlock(&file->lock);
}

enum walrus_code queue_file_restate(struct queue_file *file, struct queue_stream *stream, struct queue_records *records,
                                    struct walrus_error *error)
{
    uint64_t place = 0;
    uint64_t bytes = records->count * QUEUE_RECORD_BYTES;
    /* A few records take no more than a round of acknowledgements does. */
    if (records->failed || bytes <= REUSE_STEP_MIN_BYTES || !lacks_room(file, bytes))
        return queue_file_append(file, stream, records, false, error);
    size_t offered = records->count;
    queue_records_join_delays(records);
    if (records->count < offered)
        queue_stream_note_stale_delays(stream);
    int rc = 0;
    for (size_t next = 0, count = 0; rc == 0 && next < records->count; next += count) {
        count = records->count - next;
        rc = find_room(file, &count);
        if (rc == 0)
            rc = append(file, stream, records->items + next, count, APPEND_UNSYNCED, &place);
    }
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

uint64_t queue_file_ticket(struct queue_file *file)
{
    pthread_mutex_lock(&file->lock);
    uint64_t ticket = atomic_load(&file->sync.written);
    pthread_mutex_unlock(&file->lock);
    return ticket;
}

bool queue_file_is_durable(struct queue_file *file, uint64_t ticket)
{
    pthread_mutex_lock(&file->lock);
    bool is_durable = sync_point_failed(&file->sync) == 0 &&
                      (sync_point_is_durable(&file->sync, ticket) || ticket <= file->rounds.durable_ticket);
    pthread_mutex_unlock(&file->lock);
    return is_durable;
}

bool queue_file_is_at_hand(struct queue_file *file)
{
    if (pthread_rwlock_tryrdlock(&file->replace_lock) != 0)
        return false;
    pthread_mutex_lock(&file->lock);
    bool is_at_hand = file->file && file->grow_wait == 0 && file->end + QUEUE_RECORD_BYTES < file->compact_at;
    pthread_mutex_unlock(&file->lock);
    pthread_rwlock_unlock(&file->replace_lock);
    return is_at_hand;
}

void queue_file_hold(struct queue_file *file)
{
    pthread_rwlock_rdlock(&file->replace_lock);
}

void queue_file_release(struct queue_file *file)
{
    pthread_rwlock_unlock(&file->replace_lock);
}

static void blank_reservations(const struct queue_file *file, uint8_t *bytes, uint64_t size)
{
    struct queue_record record;
    for (uint64_t at = FILE_HEADER_BYTES; at + QUEUE_RECORD_BYTES <= size; at += QUEUE_RECORD_BYTES) {
        if (queue_record_decode(bytes + at, file->log_id, &record) && record.kind == QUEUE_RESERVED &&
            record.range.cache_id != 0 && record.range.cache_id == file->io->cache_id)
            memset(bytes + at, 0, QUEUE_RECORD_BYTES);
    }
}

int queue_file_copy(struct queue_file *file, uint8_t **bytes, uint64_t *size)
{
    int rc = -ENOENT;
    pthread_mutex_lock(&file->lock);
    uint64_t wanted = max_u64(file->end, min_u64(file->size, size_for(file->end, 0)));
    pthread_mutex_unlock(&file->lock);
    uint8_t *copy = file->file ? malloc(wanted) : NULL;
    if (file->file)
        rc = copy ? io_read_padded(file->file, copy, wanted, 0) : -ENOMEM;
    if (rc != 0) {
        free(copy);
        return rc;
    }
    blank_reservations(file, copy, wanted);
    *bytes = copy;
    *size = wanted;
    return 0;
}

/* ---- moves ---- */

static void end_move(struct queue_file *file, bool is_settled)
{
    pthread_mutex_lock(&file->lock);
    if (is_settled)
        atomic_fetch_sub(&file->moves, 1);
    else
        file->has_open_move = true;
    pthread_cond_broadcast(&file->move_ended);
    pthread_mutex_unlock(&file->lock);
}

enum walrus_code queue_file_begin_move(struct queue_file *file, const struct queue_stream *stream,
                                       const struct queue_record *records, size_t count, uint64_t *place,
                                       struct walrus_error *error)
{
    *place = 0;
    int rc = append(file, stream, records, count, APPEND_SYNCED, place);
    return rc == 0 ? WALRUS_OK : error_system(error, rc, "write %s", QUEUE_FILE_NAME);
}

enum walrus_code queue_file_begin_round(struct queue_file *file, const struct queue_stream *stream,
                                        const struct queue_records *records, uint64_t *place,
                                        struct walrus_error *error)
{
    *place = 0;
    int rc = records->failed ? -ENOMEM : append(file, stream, records->items, records->count, APPEND_FOR_ROUND, place);
    return rc == 0 ? WALRUS_OK : error_system(error, rc, "write %s", QUEUE_FILE_NAME);
}

void queue_file_end_round(struct queue_file *file, size_t count, uint64_t place, bool is_durable)
{
    if (!is_durable) /* the unfinished move keeps the file from being replaced */
        (void)queue_io_write_zeros(file->file, place, place + count * QUEUE_RECORD_BYTES);
    end_move(file, true);
}

void queue_file_commit_move(struct queue_file *file, const struct queue_stream *stream,
                            const struct queue_record *records, size_t count, uint64_t place)
{
    pthread_rwlock_rdlock(&file->replace_lock);
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < count; i++, place += MOVE_BYTES)
        rc = queue_io_write_moved(file->file, file->log_id, &stream->key, &records[i].move, place);
    uint64_t ticket = sync_point_note_write(&file->sync);
    /* The first record of results stays enough whatever happens to them, but a trim can remove a copy. */
    if (rc == 0 && !file->is_replica && records->move.end == 0)
        rc = sync_point_wait(&file->sync, ticket);
    pthread_rwlock_unlock(&file->replace_lock);
    end_move(file, rc == 0);
}

void queue_file_abandon_move(struct queue_file *file)
{
    end_move(file, true);
}

bool queue_file_erase_move(struct queue_file *file, size_t count, uint64_t place)
{
    pthread_rwlock_rdlock(&file->replace_lock);
    int rc = erase_durably(file, place, count * MOVE_BYTES);
    pthread_rwlock_unlock(&file->replace_lock);
    end_move(file, rc == 0);
    return rc == 0;
}

void queue_file_leave_move_open(struct queue_file *file)
{
    end_move(file, false);
}

void queue_file_await_compaction(struct queue_file *file)
{
    pthread_mutex_lock(&file->lock);
    while (file->end >= file->compact_at && atomic_load(&file->moves) > 0 && !file->has_open_move)
        pthread_cond_wait(&file->move_ended, &file->lock);
    pthread_mutex_unlock(&file->lock);
}
