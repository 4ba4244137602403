/*
 * replay.h - the part of an open file that reads a topic by position. The first read creates it. It has a mutex of its
 * own, so that a read never waits for an append.
 */
#ifndef WALRUSFS_REPLAY_H
#define WALRUSFS_REPLAY_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "fs/state/cut_entry.h"

struct budget_share;
struct handover;
struct handover_record;
struct ledger_block;
struct topic_history;

struct replay {
    /*
     * A reader that was overtaken has passed over `skipped_bytes`. Its last read began at `skip_start`, and it has read
     * until `skip_end`. Only the offsets between the two, both included, are shifted. Changed under the mutex.
     */
    _Atomic uint64_t skipped_bytes;
    _Atomic uint64_t skip_start;
    _Atomic uint64_t skip_end;
    atomic_uint end_reads; /* reads in a row that found the end, counted up to 2 */
    uint64_t device_read;  /* the number of the last request that came from /dev/fuse; the loop's own */

    pthread_mutex_t mutex; /* guards the rest */
    struct walrus_position position;
    /* A copy of the last read, if it was small. It counts in the share of `cut`. */
    uint64_t last_start;
    uint8_t *last_bytes;
    size_t last_length;
    size_t last_capacity;
    bool missed_pages; /* the page cache has asked for entries that were freed */
    struct cut_entry cut;
    bool knows_framing;
    enum walrus_framing framing;
    struct ledger_block *kept;
};

/* NULL without memory. */
struct replay *replay_create(struct budget_share *share);

/* Waits for a reader that has replied and not yet unlocked. NULL is allowed. */
void replay_destroy(struct replay *replay);

/* Remembers the bytes of the last read. NULL forgets them. The caller holds the mutex. */
void replay_note_read_locked(struct replay *replay, uint64_t offset, const void *bytes, size_t length);

/* Whether the last read has shown that a line starts at this offset. The caller holds the mutex. */
bool replay_line_starts_locked(const struct replay *replay, uint64_t offset);

/* Adds fields to the open file's record. NULL adds none. */
void replay_save(const struct replay *replay, struct handover *state);

/* For -o revive, under the mutex: stores what a successor cannot find out again. NULL is allowed. */
void replay_keep(struct replay *replay, struct topic_history *history, uint64_t handle, uint64_t opened);

/* *replay stays NULL if none was saved. Returns 0 or ENOMEM. */
int replay_restore(const struct handover_record *record, struct budget_share *share, struct replay **replay);

#endif
