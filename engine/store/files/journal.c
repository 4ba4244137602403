#include "store/files/journal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "format/file_header.h"
#include "io/drawing.h"
#include "store/files/must.h"
#include "store/files/sabotage.h"

#define PAGE_BYTES 4096u
/* Of more the file itself is synced: twice written, it costs more than pages that lie apart. A multiple of a page. */
#define FRAME_MAX JOURNAL_FRAME_MAX
/* The file is made once it would have served so often for each of these: a short life has no use for it. */
#define BYTES_ASKED_FOR (64u << 10)
/* A round saves a whole sync, so it takes fewer of them. */
#define BYTES_ASKED_FOR_BY_ROUNDS (256U << 10)
/* For rounds the file takes at most this part of the free space, because their workers may be freeing a full disk. */
#define FREE_SPACE_PARTS 8U

void journal_init(struct journal *journal, struct io *io, uint64_t bytes, struct sync_figures *figures)
{
    *journal = (struct journal){.io = io, .bytes = bytes / PAGE_BYTES * PAGE_BYTES, .figures = figures};
    pthread_mutex_init(&journal->lock, NULL);
    pthread_mutex_init(&journal->rounds.lock, NULL);
    pthread_cond_init(&journal->rounds.changed, NULL);
}

static void close_file(struct journal *journal)
{
    if (journal->file)
        journal->file->ops->close(journal->file);
    journal->file = NULL;
}

void journal_fini(struct journal *journal)
{
    close_file(journal);
    pthread_cond_destroy(&journal->rounds.changed);
    pthread_mutex_destroy(&journal->rounds.lock);
    pthread_mutex_destroy(&journal->lock);
}

/* ---- what is written ---- */

struct journal_home *journal_home_create(struct journal *journal, struct sync_point *sync, uint64_t segment_id)
{
    struct journal_home *home = calloc(1, sizeof(*home));
    if (!home)
        return NULL;
    home->journal = journal;
    home->sync = sync;
    home->segment_id = segment_id;
    home->pending = &home->both[0];
    pthread_mutex_init(&home->lock, NULL);
    return home;
}

void journal_home_retire(struct journal_home *home)
{
    for (size_t i = 0; home && i < 2; i++) {
        free(home->both[i].frame);
        home->both[i].frame = NULL;
    }
}

void journal_home_destroy(struct journal_home *home)
{
    if (!home)
        return;
    journal_home_retire(home);
    pthread_mutex_destroy(&home->lock);
    free(home);
}

static void begin_frame(struct journal_pending *pending)
{
    pending->writes = 0;
    pending->first_offset = UINT64_MAX;
    pending->end_offset = 0;
    pending->bytes = JOURNAL_FRAME_HEADER_BYTES;
}

void journal_keep_locked(struct journal_home *home, const struct written_bytes *written)
{
    struct journal_pending *pending = home->pending;
    const struct iovec *parts = written->parts;
    uint64_t length = parts[0].iov_len + parts[1].iov_len;
    if (!pending->frame) {
        pending->frame = malloc(FRAME_MAX);
        begin_frame(pending);
    }
    /* What finds no room is a write of which nothing is known. */
    if (!pending->frame || length > FRAME_MAX || pending->bytes + JOURNAL_RANGE_BYTES + length > FRAME_MAX)
        return;
    uint8_t *at = pending->frame + pending->bytes;
    journal_range_encode(&(struct journal_range){written->offset, (uint32_t)length}, at);
    memcpy(at + JOURNAL_RANGE_BYTES, parts[0].iov_base, parts[0].iov_len);
    if (parts[1].iov_len > 0)
        memcpy(at + JOURNAL_RANGE_BYTES + parts[0].iov_len, parts[1].iov_base, parts[1].iov_len);
    pending->writes++;
    pending->bytes += JOURNAL_RANGE_BYTES + (uint32_t)length;
    pending->first_offset = min_u64(pending->first_offset, written->offset);
    pending->end_offset = max_u64(pending->end_offset, written->offset + length);
}

struct journal_pending *journal_take_locked(struct journal_home *home)
{
    struct journal_pending *taken = home->pending;
    home->pending = taken == &home->both[0] ? &home->both[1] : &home->both[0];
    begin_frame(home->pending);
    return taken;
}

/* ---- the file ---- */

/* Page by page: in larger pieces the page cache makes large folios, and a sync writes all of one (prewrite.c). */
static int write_zeros(struct io_file *file, uint64_t from, uint64_t to)
{
    static const uint8_t zeros[PAGE_BYTES];
    int rc = 0;
    for (; rc == 0 && from < to; from += PAGE_BYTES)
        rc = io_full_write_bytes(file, zeros, PAGE_BYTES, from);
    return rc;
}

static int fill_file(struct journal *journal, struct io_file *file)
{
    uint8_t header[FILE_HEADER_BYTES];
    journal->journal_id = random_id();
    journal->next_number = 1;
    journal->has_rounds_feature = atomic_load(&journal->rounds.are_taken);
    const uint32_t features = FORMAT_INCOMPATIBLE | (journal->has_rounds_feature ? FORMAT_ROUNDS : 0);
    file_header_encode(&(struct file_header){.kind = FILE_JOURNAL,
                                             .compatible = FORMAT_COMPATIBLE,
                                             .incompatible = features,
                                             .log_id = journal->log_id,
                                             .file_id = journal->journal_id,
                                             .created_ns = clock_realtime_ns(),
                                             .file_bytes = journal->bytes},
                       header);
    int rc = file->ops->allocate(file, 0, journal->bytes);
    if (rc == 0)
        rc = write_zeros(file, 0, journal->bytes);
    /* Before the header says how long the file is: one that is shorter was cut off later. */
    if (rc == 0)
        rc = sync_figures_note_error(journal->figures, file->ops->sync(file));
    if (rc == 0)
        rc = io_full_write_bytes(file, header, sizeof(header), 0);
    if (rc == 0)
        rc = sync_figures_note_error(journal->figures, file->ops->sync(file));
    return rc == 0 ? sync_figures_note_error(journal->figures, journal->io->ops->sync_directory(journal->io)) : rc;
}

int journal_make_empty(struct io *io)
{
    struct io_file *file = NULL;
    int rc = drawing_open(io, JOURNAL_NAME, IO_CREATE, &file);
    if (rc < 0)
        return rc;
    file->ops->close(file);
    return io->ops->sync_directory(io);
}

static bool put_on_record(struct journal *journal)
{
    if (!journal->on_record && journal->created)
        journal->on_record = journal->created(journal->context, NULL) == WALRUS_OK;
    return journal->on_record;
}

/* File, name and record are durable before anything in it counts. Where it cannot be made, the log goes on without. */
static void make_file(struct journal *journal)
{
    struct io *io = journal->io;
    struct io_file *file = NULL;
    int rc = io->ops->open(io, JOURNAL_NAME, 0, &file);
    if (rc == -ENOENT)
        rc = io->ops->open(io, JOURNAL_NAME, IO_CREATE, &file);
    if (rc == 0)
        rc = fill_file(journal, file);
    if (rc == 0 && put_on_record(journal)) {
        journal->file = file;
        journal->end = JOURNAL_FIRST_FRAME;
        return;
    }
    journal->given_up = true;
    if (file) {
        (void)file->ops->truncate(file, 0);
        file->ops->close(file);
    }
}

static bool is_ready_locked(struct journal *journal)
{
    if (!journal->file && !journal->given_up && journal->asked++ >= journal->bytes / BYTES_ASKED_FOR)
        make_file(journal);
    return journal->file && !journal->given_up;
}

/* ---- homes ---- */

static bool knows_home(const struct journal *journal, const struct journal_home *home)
{
    size_t i = 0;
    while (i < journal->home_count && journal->homes[i] != home)
        i++;
    return i < journal->home_count;
}

/* Syncs the files that are behind, but for `own`: who holds the lock may wait for who syncs one, since nobody who does
 * waits for the lock. */
static int settle_others_locked(struct journal *journal, const struct journal_home *own)
{
    /* A round that has its frame waits for nothing before it writes its files. */
    pthread_mutex_lock(&journal->rounds.lock);
    while (journal->rounds.unwritten > 0)
        pthread_cond_wait(&journal->rounds.changed, &journal->rounds.lock);
    pthread_mutex_unlock(&journal->rounds.lock);
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < journal->home_count; i++) {
        if (journal->homes[i] != own)
            rc = journal->homes[i]->settle(journal->homes[i]->sync);
    }
    return rc;
}

/* All files hold by themselves what the journal does: it begins from the front. Numbers go on, by which an open tells
 * new frames from what is left behind them. */
static int start_anew_locked(struct journal *journal, struct journal_home *own)
{
    int others = settle_others_locked(journal, own);
    int rc = own->sync_file(own->sync);
    if (others < 0 || rc < 0) {
        journal->given_up = true;
        return rc;
    }
    journal->end = JOURNAL_FIRST_FRAME;
    journal->home_count = 0;
    return 0;
}

/* ---- frames ---- */

/* Several pages that lie apart. What is behind already costs more: all of it would be synced. */
static bool is_worth_it(const struct journal_home *home, const struct journal_pending *pending)
{
    return pending->writes > 0 &&
           (home->behind || pending->end_offset - pending->first_offset > pending->bytes + PAGE_BYTES);
}

/* Writes the frame after the last one. `bytes` has room for the padding. */
static int put_frame_locked(struct journal *journal, uint64_t segment_id, uint8_t *bytes, uint32_t byte_count)
{
    const uint64_t whole = round_up(byte_count, JOURNAL_FRAME_ALIGNMENT);
    MUST(journal->end + whole <= journal->bytes);
    journal_frame_seal(
        &(struct journal_frame){.number = journal->next_number, .segment_id = segment_id, .bytes = byte_count},
        &(struct journal_identity){journal->log_id, journal->journal_id}, bytes);
    memset(bytes + byte_count, 0, whole - byte_count);
    return io_full_write_bytes(journal->file, bytes, whole, journal->end);
}

static void pass_frame_locked(struct journal *journal, uint32_t byte_count, struct journal_home *const *homes,
                              size_t home_count)
{
    journal->next_number++;
    journal->end += round_up(byte_count, JOURNAL_FRAME_ALIGNMENT);
    for (size_t i = 0; i < home_count; i++) {
        if (!knows_home(journal, homes[i]))
            journal->homes[journal->home_count++] = homes[i];
    }
}

/* False: nothing of it counts, and the file is to be synced. */
static bool write_frame_locked(struct journal *journal, struct journal_home *home,
                               const struct journal_pending *pending, int *rc)
{
    if (put_frame_locked(journal, home->segment_id, pending->frame, pending->bytes) < 0) {
        journal->given_up = true;
        return false;
    }
    *rc = SABOTAGED(journal_unsynced) ? 0 : journal->file->ops->sync(journal->file);
    if (*rc < 0) {
        journal->given_up = true;
        return true;
    }
    home->behind = true;
    pass_frame_locked(journal, pending->bytes, &home, 1);
    return true;
}

bool journal_make_durable(struct journal_home *home, const struct journal_pending *pending, int *rc)
{
    struct journal *journal = home->journal;
    if (!is_worth_it(home, pending) || pthread_mutex_trylock(&journal->lock) != 0)
        return false;
    bool done = false;
    if (is_ready_locked(journal) && JOURNAL_FIRST_FRAME + pending->bytes <= journal->bytes) {
        bool has_room = journal->end + pending->bytes <= journal->bytes &&
                        (journal->home_count < JOURNAL_HOMES_MAX || knows_home(journal, home));
        if (!has_room && SABOTAGED(journal_reused_early)) {
            journal->end = JOURNAL_FIRST_FRAME;
            has_room = true;
        }
        if (has_room) {
            done = write_frame_locked(journal, home, pending, rc);
        } else {
            *rc = start_anew_locked(journal, home);
            done = true;
        }
    }
    pthread_mutex_unlock(&journal->lock);
    return done;
}

static enum walrus_code clear_locked(struct journal *journal, struct walrus_error *error)
{
    struct io_file *file = journal->file;
    if (!file)
        return WALRUS_OK;
    int rc = settle_others_locked(journal, NULL);
    if (rc < 0) {
        journal->given_up = true;
        return error_system(error, rc, "sync the files that the journal covers");
    }
    journal->home_count = 0;
    rc = drawing_truncate(journal->io, file, 0);
    if (rc == 0)
        rc = sync_figures_note_error(journal->figures, file->ops->sync(file));
    if (rc < 0) {
        journal->given_up = true;
        return error_system(error, rc, "empty the journal");
    }
    close_file(journal);
    return WALRUS_OK;
}

enum walrus_code journal_clear(struct journal *journal, struct walrus_error *error)
{
    pthread_mutex_lock(&journal->lock);
    enum walrus_code code = clear_locked(journal, error);
    atomic_store(&journal->rounds.are_taken, false);
    pthread_mutex_unlock(&journal->lock);
    return code;
}

/* ---- rounds ---- */

bool journal_takes_rounds(struct journal *journal, uint64_t spare_bytes)
{
    struct journal_rounds *rounds = &journal->rounds;
    uint64_t free_bytes = 0;
    if (atomic_load(&rounds->are_taken))
        return true;
    if (journal->bytes <= JOURNAL_FIRST_FRAME ||
        atomic_fetch_add(&rounds->asked, 1) < journal->bytes / BYTES_ASKED_FOR_BY_ROUNDS)
        return false;
    atomic_store(&rounds->asked, 0);
    if (journal->io->ops->free_bytes(journal->io, &free_bytes) < 0 ||
        (free_bytes - min_u64(free_bytes, spare_bytes)) / FREE_SPACE_PARTS < journal->bytes)
        return false;
    pthread_mutex_lock(&journal->lock);
    /* The header must have the feature before the first round, and only an empty journal gets a new header. */
    if (!journal->given_up && !journal->has_rounds_feature)
        (void)clear_locked(journal, NULL);
    atomic_store(&rounds->are_taken, true);
    if (!journal->given_up && !journal->file)
        make_file(journal);
    atomic_store(&rounds->are_taken, !journal->given_up);
    pthread_mutex_unlock(&journal->lock);
    return atomic_load(&rounds->are_taken);
}

static bool make_room_locked(struct journal *journal, const struct journal_round *rounds)
{
    size_t home_count = journal->home_count;
    for (size_t i = 0; i < rounds->home_count; i++)
        home_count += !knows_home(journal, rounds->homes[i]);
    const bool is_full = journal->end + rounds->bytes > journal->bytes;
    if (!is_full && home_count <= JOURNAL_HOMES_MAX)
        return true;
    if (!SABOTAGED(journal_reused_early) && settle_others_locked(journal, NULL) < 0) {
        journal->given_up = true;
        return false;
    }
    journal->home_count = 0;
    if (is_full)
        journal->end = JOURNAL_FIRST_FRAME;
    return true;
}

static bool write_rounds_locked(struct journal *journal, const struct journal_round *rounds)
{
    MUST(journal->has_rounds_feature);
    const uint64_t began_ns = clock_monotonic_ns();
    int rc = put_frame_locked(journal, JOURNAL_ROUND, rounds->frame, rounds->bytes);
    if (rc == 0) {
        rc = SABOTAGED(round_unsynced) ? 0 : journal->file->ops->sync(journal->file);
        sync_figures_note(journal->figures, clock_monotonic_ns() - began_ns, rc);
    }
    if (rc == 0 && atomic_load(&journal->figures->broken) == 0) {
        pass_frame_locked(journal, rounds->bytes, rounds->homes, rounds->home_count);
        return true;
    }
    /* The rounds may fail now, and should then not appear at the next open. */
    (void)write_zeros(journal->file, journal->end, journal->end + PAGE_BYTES);
    journal->given_up = true;
    return false;
}

bool journal_write_rounds(struct journal *journal, const struct journal_round *rounds, unsigned count)
{
    pthread_mutex_lock(&journal->lock);
    const bool is_durable = atomic_load(&journal->rounds.are_taken) && !journal->given_up &&
                            JOURNAL_FIRST_FRAME + rounds->bytes <= journal->bytes &&
                            make_room_locked(journal, rounds) && write_rounds_locked(journal, rounds);
    if (journal->given_up)
        atomic_store(&journal->rounds.are_taken, false);
    pthread_mutex_lock(&journal->rounds.lock);
    journal->rounds.unwritten += is_durable ? count : 0;
    pthread_mutex_unlock(&journal->rounds.lock);
    pthread_mutex_unlock(&journal->lock);
    return is_durable;
}
