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

struct replay {
    _Atomic uint64_t skipped_bytes; /* that a read found freed and passed over; changed under the mutex */
    atomic_uint end_reads;          /* reads in a row that found the end, counted up to 2 */
    uint64_t device_read;           /* the number of the last request that came from /dev/fuse; the loop's own */

    pthread_mutex_t mutex; /* guards the rest */
    struct walrus_position position;
    struct cut_entry cut;
    bool knows_framing;
    enum walrus_framing framing;
    struct ledger_block *kept;
};

/* NULL without memory. */
struct replay *replay_create(struct budget_share *share);

/* Waits for a reader that has replied and not yet unlocked. NULL is allowed. */
void replay_destroy(struct replay *replay);

/* Adds fields to the open file's record. NULL adds none. */
void replay_save(const struct replay *replay, struct handover *state);

/* For -o revive, under the mutex: stores what a successor cannot find out again. NULL is allowed. */
void replay_keep(struct replay *replay, uint64_t handle, uint64_t opened);

/* *replay stays NULL if none was saved. Returns 0 or ENOMEM. */
int replay_restore(const struct handover_record *record, struct budget_share *share, struct replay **replay);

#endif
