/*
 * sync_point.h - group commit on one file: however many wait, one sync serves all that was written before it began.
 * Where several places of a segment file are to be synced, the journal may do it (journal.h).
 *
 * A writer notes its write and gets a ticket; waiting for a ticket returns once a sync that began after that write has
 * succeeded. A failed sync is final: the kernel may drop what it could not write and call the next sync a success, so
 * no later sync of this file is ever believed (or made). Where the disk failed, nor is one of another file of the log:
 * what failed may have been the file system's journal, of which the kernel tells one file only (seen with ext4).
 */
#ifndef WALRUS_STORE_SYNC_POINT_H
#define WALRUS_STORE_SYNC_POINT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/wait_word.h"
#include "io/io.h"
#include "store/files/gathering.h"
#include "store/files/journal.h"
#include "store/files/sync_figures.h"

struct sync_point {
    struct io_file *file;
    _Atomic uint64_t written;     /* ticket of the newest write */
    _Atomic uint64_t synced;      /* writes up to this ticket are durable */
    _Atomic int failed;           /* negated errno of the sync that failed, or 0 */
    struct sync_figures *figures; /* of the log */
    _Atomic bool syncing;         /* somebody is at it; the others sleep */
    struct wait_word round;       /* changes at the end of each sync */
    struct journal_home *home;    /* NULL: the file has nothing to do with the journal */
    struct gathering appenders;   /* of appends that wait for their sync */
    /* of who is syncing */
    uint32_t crowd;           /* how many slept through the last sync */
    uint64_t gather_until_ns; /* how long the next one waits for their writes, on the monotonic clock */
};

void sync_point_init(struct sync_point *point, struct io_file *file, struct sync_figures *figures);

/* Starts to write a range of the file to the disk, unless a sync runs, which does that, or nothing of it matters any
 * more. Whoever comes for a sync meanwhile waits. */
void sync_point_write_back(struct sync_point *point, uint64_t offset, uint64_t length);

/* To be called after a write to the file has returned. */
static inline uint64_t sync_point_note_write(struct sync_point *point)
{
    return atomic_fetch_add(&point->written, 1) + 1;
}

/* As above, of a write that was nothing but these bytes, which are never overwritten while the log is open, but for a
 * blot (record_header.h). */
uint64_t sync_point_note_bytes(struct sync_point *point, const struct written_bytes *written);

static inline bool sync_point_is_durable(struct sync_point *point, uint64_t ticket)
{
    return atomic_load(&point->synced) >= ticket;
}

/* Waits for a running sync, then uses `file` from now on. It must hold, durably, all that was written so far. */
void sync_point_replace_file(struct sync_point *point, struct io_file *file);

/* The file is about to be closed, and nothing written to it matters any more: whoever waits, now or later, need not. */
void sync_point_retire(struct sync_point *point);

/* 0, or the negated errno of the sync that failed, of this file or, by an error of the disk, of another one. */
static inline int sync_point_failed(const struct sync_point *point)
{
    int rc = atomic_load(&point->failed);
    return rc < 0 ? rc : atomic_load(&point->figures->broken);
}

/* 0, or the negated errno of a failed sync, now or earlier, after which this one would not be believed. */
[[nodiscard]] int sync_point_wait(struct sync_point *point, uint64_t ticket);

/* Makes durable everything noted so far. */
static inline int sync_point_wait_all(struct sync_point *point)
{
    return sync_point_wait(point, atomic_load(&point->written));
}

/* Makes the file hold by itself what the journal holds of it. */
[[nodiscard]] int sync_point_settle(struct sync_point *point);

/* Likewise, for who has the grip (point->syncing) already. Tells nobody. */
[[nodiscard]] int sync_point_sync_file(struct sync_point *point);

#endif
