/*
 * queue_state.h - keeps the queue file up to date with a cursor.
 *
 * A cursor's records count only under the epoch that its slot names. To start an epoch, the records are made durable
 * first and the slot is written second. Moving a cursor back therefore drops its old records atomically.
 *
 * Consumers must be able to drain a full disk. The queue file keeps space for that, but a state of any size cannot fit
 * into it. If there is no space for a record, the call succeeds, the state stays in memory, and a later call or the
 * janitor tries again (unsaved.h). A crash meanwhile repeats entries and loses none. In an ordered group the
 * acknowledgement then fails: see cursor_allow_unsaved().
 *
 * All calls need the cursor's lock. Those that write also need queue_state_ready_locked() or checkpoint_await_locked()
 * since the lock was taken.
 */
#ifndef WALRUS_STORE_QUEUE_STATE_H
#define WALRUS_STORE_QUEUE_STATE_H

#include "store/consume/group_cursor.h"

/* Whether records can be written now. False: the call gave up the lock to wait, so the caller must start again. */
bool queue_state_ready_locked(struct group_cursor *cursor);

/* Gives the cursor an epoch if it has none. Fails on a full disk. */
enum walrus_code queue_state_begin_locked(struct group_cursor *cursor, struct walrus_error *error);

/* Notes that first .. end - 1 were acknowledged out of order, so far only in memory. */
void queue_state_note_done_locked(struct group_cursor *cursor, uint64_t first, uint64_t end);

/* Notes for the next backup that first .. end - 1 have finished, perhaps without a write. */
void queue_state_note_finished_locked(struct group_cursor *cursor, uint64_t first, uint64_t end);

/* How many acknowledgements above `low` a crash would lose, counting `more` entries that are still outstanding. */
uint64_t queue_state_unsaved_locked(struct group_cursor *cursor, uint64_t low, uint64_t more);

/* Makes the noted acknowledgements durable, and first .. end - 1 with them. That range may be empty. */
enum walrus_code queue_state_save_done_locked(struct group_cursor *cursor, uint64_t first, uint64_t end,
                                              struct walrus_error *error);

/*
 * Makes QUEUE_DONE records durable and frees them. It gives up the lock for the sync, so the caller must count as a
 * move. `*is_full`: the call has failed only because there is no space.
 */
enum walrus_code queue_state_save_shared_locked(struct group_cursor *cursor, struct queue_records *records,
                                                bool *is_full, struct walrus_error *error);

/* What a record of deliveries says about its entries, for an open after a crash. */
enum delivery_mark {
    DELIVERY_PLAIN, /* they get the backoff of their group */
    DELIVERY_DUE,   /* they are ready at once */
    DELIVERY_LAST,  /* their last delivery has begun (overdue.h) */
};

/* Writes the delivery counts that first .. end - 1 will have after `change`. They are held, available or all new. */
enum walrus_code queue_state_save_deliveries_locked(struct group_cursor *cursor, uint64_t first, uint64_t end,
                                                    int change, enum delivery_mark mark, struct walrus_error *error);

/* Makes the counts durable that were written so far. This call alone does not need the lock. */
[[nodiscard]] enum walrus_code queue_state_sync(struct group_cursor *cursor, struct walrus_error *error);

/* Writes the delays of first .. end - 1, without a sync. If that fails, a crash delivers the entries early. */
void queue_state_save_delays_locked(struct group_cursor *cursor, uint64_t first, uint64_t end);

/* Writes records for a change that is yet to be made in memory, and frees them. Fails on a full disk. */
enum walrus_code queue_state_save_records_locked(struct group_cursor *cursor, struct queue_records *records, bool sync,
                                                 struct walrus_error *error);

/*
 * WALRUS_OK if `code` only says that the disk is full, because consumers must go on in order to free space. The
 * janitor is then asked to store the state later. After a failed sync it cannot, so that stays a failure.
 */
enum walrus_code queue_state_unless_full(struct group_cursor *cursor, enum walrus_code code);

/* For closing a handle: saves the noted acknowledgements and the number of missed entries. */
enum walrus_code queue_state_save_pending_locked(struct group_cursor *cursor, struct walrus_error *error);

/* For closing the log: saves everything that has changed. */
enum walrus_code queue_state_save_all_locked(struct group_cursor *cursor, struct walrus_error *error);

/* For a backup: saves the finished jobs that only memory knows of. It waits by itself, and may give up the lock. */
enum walrus_code queue_state_save_finished_locked(struct group_cursor *cursor, struct walrus_error *error);

/* For the janitor: the same, and then the counts, delays and totals. Fails on a full disk. */
enum walrus_code queue_state_save_again_locked(struct group_cursor *cursor, struct walrus_error *error);

/* Makes the cursor durable exactly as it is in memory, in a new epoch. */
[[nodiscard]] enum walrus_code queue_state_rewrite_locked(struct group_cursor *cursor, struct walrus_error *error);

/* Makes the cursor durable at `place` with nothing finished or counted above it. The totals stay. */
enum walrus_code queue_state_reset_locked(struct group_cursor *cursor, struct cursor_place place,
                                          struct walrus_error *error);

/* The same, but the unfinished entries before `kept_end`, which is at most `place`, and the missed entries stay. */
enum walrus_code queue_state_move_locked(struct group_cursor *cursor, uint64_t kept_end, struct cursor_place place,
                                         struct walrus_error *error);

/* Drops the state of a cursor that was deleted. */
void queue_state_forget_locked(struct group_cursor *cursor);

/* Returns the number of missed entries and resets it. Can be called at any time. */
uint64_t queue_state_take_missed_locked(struct group_cursor *cursor);

/* Whether the slot says all about the cursor: it has no claims, records or totals. */
bool queue_state_is_blank_locked(const struct group_cursor *cursor);

#endif
