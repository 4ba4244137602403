/*
 * checkpoint.h - making a cursor durable: the data before it first, then one small overwrite of its slot, and a sync
 * that serves all checkpoints under way.
 *
 * A slot has two copies. The durable one is left alone until a newer one is durable: whatever goes wrong, and however
 * often it is tried again, only the other is written.
 *
 * A replica waits for no sync: after a crash it is restored from a snapshot.
 *
 * What can fail: making the data durable, a slot (disk full), the write, the sync. The cursor is then durable where it
 * was; the place that failed is overwritten with where it still is, as far as the disk lets us, since nothing behind
 * it was handed out. After a failed sync of the cursor file no cursor becomes durable until the log is opened anew.
 *
 * At least once (n): the cursor may lag n entries, so the worker (cursor_worker.h) is asked for a checkpoint when it
 * lags half of that, and reading waits only when it does not keep up. What it then writes is what earlier calls handed
 * out, never what the call that asks is about to. Who takes more than half with each call waits each time: he writes
 * his cursor himself.
 */
#ifndef WALRUS_STORE_CHECKPOINT_H
#define WALRUS_STORE_CHECKPOINT_H

#include <stdbool.h>

#include "store/consume/cursor_worker.h"
#include "store/consume/group_cursor.h"

/* What a call is about to do to a cursor. */
struct checkpoint_step {
    struct walrus_consistency consistency;
    bool nonblock;
    struct cursor_place before; /* where a crash may leave it while the call's entries are not done with */
    struct cursor_place after;  /* and once they are */
};

/*
 * A slot that lags keeps consumed blocks, and a replica may not catch up because its own disk is full. But it needs no
 * sync for a slot, so it can store each step.
 */
bool checkpoint_stores_each_step(const struct group_cursor *cursor);

/*
 * Does what the consistency asks for before the step. WALRUS_E_WOULD_BLOCK when it would have to wait and may not.
 * *again: the lock was given up to wait for the worker, so that the caller must look anew. Needs the lock.
 */
[[nodiscard]] enum walrus_code checkpoint_step_locked(struct group_cursor *cursor, const struct checkpoint_step *step,
                                                      bool *again, struct walrus_error *error);

/* Whether that call would wait. Needs the lock. */
bool checkpoint_step_waits_locked(struct group_cursor *cursor, const struct checkpoint_step *step);

/* For a call that is about to fetch entries: asks the worker for the checkpoint that the call would soon have to wait
 * for, so that it runs meanwhile. Needs the lock. */
void checkpoint_early_locked(struct group_cursor *cursor, const struct walrus_consistency *consistency);

/* Makes the cursor durable at a place, in front of or behind where it is. The worker must not be at it. Needs the lock
 * and keeps it. WALRUS_E_RANGE when the place is not retained any more, WALRUS_E_DELETED when the group is gone. */
[[nodiscard]] enum walrus_code checkpoint_locked(struct group_cursor *cursor, struct cursor_place place,
                                                 struct walrus_error *error);

/* The same, and the slot changes to the epoch of `stream` (NULL: none) in that one write. On success the cursor owns
 * the stream and its old one is closed. No move may be in progress. */
[[nodiscard]] enum walrus_code checkpoint_switch_locked(struct group_cursor *cursor, struct cursor_place place,
                                                        struct queue_stream *stream, struct walrus_error *error);

/* Starts an epoch that consists of the records, with the cursor durable at `place`. */
[[nodiscard]] enum walrus_code checkpoint_start_epoch_locked(struct group_cursor *cursor, struct cursor_place place,
                                                             const struct queue_records *records,
                                                             struct walrus_error *error);

/*
 * Makes the count of missed entries durable if it has grown. That must precede each slot or record that passes those
 * entries, because an open could not count them any more. The calls of this file do it themselves. A full disk is no
 * failure. Unless the cursor has an epoch, the worker must not be at it.
 */
enum walrus_code checkpoint_save_missed_locked(struct group_cursor *cursor, struct walrus_error *error);

/* A checkpoint in two steps, so that one sync can serve many cursors. */
struct checkpoint_write {
    uint64_t ticket; /* for cursor_file_wait() */
    bool existed;
    uint64_t durable_before;
};

/*
 * Does what checkpoint_locked() does before its sync. After a success the lock may be given up: others wait as for the
 * worker, until checkpoint_end_locked() says how the sync went.
 */
[[nodiscard]] enum walrus_code checkpoint_begin_locked(struct group_cursor *cursor, struct cursor_place place,
                                                       struct checkpoint_write *write, struct walrus_error *error);
void checkpoint_end_locked(struct group_cursor *cursor, const struct checkpoint_write *write, bool is_durable);

/* Both steps with the sync between them, for which it gives up the lock. */
[[nodiscard]] enum walrus_code checkpoint_shared_locked(struct group_cursor *cursor, struct cursor_place place,
                                                        struct walrus_error *error);

/*
 * The queue file has acknowledgements that the slot could pass. Has the worker write the slot in a moment, so that
 * retention follows without a second sync for each round. Needs the lock.
 */
void checkpoint_soon_locked(struct group_cursor *cursor);

/* Stores the cursor now if retention could then free a block. It may give up the lock. A failure changes nothing. */
void checkpoint_for_room_locked(struct group_cursor *cursor);

/* Makes the topic's entries below `sequence` durable: nothing may record them as finished before that. */
[[nodiscard]] enum walrus_code checkpoint_ready_data(struct group_cursor *cursor, uint64_t sequence,
                                                     struct walrus_error *error);

/* As checkpoint_locked(), at the first entry that is not done with, unless the cursor is durable there. */
[[nodiscard]] enum walrus_code checkpoint_low_locked(struct group_cursor *cursor, struct walrus_error *error);

/*
 * Makes the slot durable at `end`, ahead of a cursor that stands at `exact` (reserve.h). Without `waits` the worker
 * does it, and the present reservation stays in use meanwhile. A failure sets reservation.end to 0, so that the next
 * read writes an ordinary checkpoint, which reports the error. The worker must not be at it. Needs the lock.
 */
void checkpoint_reserve_locked(struct group_cursor *cursor, struct cursor_place exact, uint64_t end, bool waits);

/* Writes the position file for a cursor with a reservation. False, with reservation.end 0, if that fails. */
bool checkpoint_store_exact_locked(struct group_cursor *cursor, struct cursor_place exact);

/* If the slot may be ahead of the cursor, makes it durable at the exact position. May give the lock up before that. */
enum walrus_code checkpoint_write_back_locked(struct group_cursor *cursor, struct walrus_error *error);

/* Waits until the worker is not at it and no move is in progress, and takes note; gives the lock up meanwhile. */
void checkpoint_await_locked(struct group_cursor *cursor);
/* The same for a caller that counts as a move itself: waits only until nobody writes the slot. */
void checkpoint_await_slot_locked(struct group_cursor *cursor);
/* Lets a thread go first that waits in one of these. Otherwise one round after the other could keep it waiting. */
void checkpoint_give_way_locked(struct group_cursor *cursor);

/* Frees the slot durably: the cursor exists no more. The worker must not be at it. Needs the lock. */
[[nodiscard]] enum walrus_code checkpoint_erase_locked(struct group_cursor *cursor, struct walrus_error *error);

/* The same for a damaged slot that nobody misses, as far as the disk lets us; claims nothing. */
void checkpoint_blank(struct group_cursor *cursor);

/* Takes note of what the worker has done, if it has. Whoever looks at where the cursor is durable calls it before.
 * Needs the lock. */
void checkpoint_notice_locked(struct group_cursor *cursor);

/* For the worker: does what each cursor has asked for, with one sync for all. */
void checkpoint_many(struct group_cursor **cursors, size_t count); /* at most CHECKPOINTS_AT_ONCE */

#endif
