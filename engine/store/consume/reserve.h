/*
 * reserve.h - strict reads that share a sync (WALRUS_RESERVE).
 *
 * The cursor's slot is made durable ahead of a fast reader, by as many entries as the group read in the last 10 ms. A
 * read within this reservation needs no sync, because no crash can repeat its entry. It only writes the exact position
 * to the position file, which survives a kill. A power cut loses the rest of the reservation. When half of it is used,
 * the worker stores the next one.
 *
 * Only the slot is ahead. The position and `durable_sequence` stay exact, so retention, reports and the group's other
 * readers need not know of a reservation. Any other checkpoint ends it. One is written when the reader pauses, slows
 * down or closes, and before anybody takes a job, which a power cut must not lose (checkpoint_write_back_locked()).
 *
 * All calls need the cursor's lock.
 */
#ifndef WALRUS_STORE_RESERVE_H
#define WALRUS_STORE_RESERVE_H

#include <stdbool.h>

#include "store/consume/checkpoint.h"

/* Whether a read with these arguments may use a reservation, as the cursor stands now. */
bool reserve_applies_locked(const struct group_cursor *cursor, const struct walrus_consistency *consistency,
                            unsigned flags);

/*
 * Stores that the `count` entries before `after` are consumed, if that needs no sync and no reading. False: nothing is
 * stored.
 */
bool reserve_try_locked(struct group_cursor *cursor, struct cursor_place after, uint64_t count);

/* As checkpoint_step_locked(), for a read of `count` entries to which reserve_applies_locked(). */
enum walrus_code reserve_step_locked(struct group_cursor *cursor, const struct checkpoint_step *step, uint64_t count,
                                     bool *again, struct walrus_error *error);

#endif
