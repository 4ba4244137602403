/*
 * delay.h - entries that are given back for later.
 *
 * A delayed entry is an outstanding range with a lease and no holder, so it becomes available in the way that leases
 * end. Its due time goes to the queue file with its delivery count. A take copies the group's backoff into the claim,
 * which decides about the delay if the holder loses the entry, closes, or gives it back without naming one.
 */
#ifndef WALRUS_STORE_DELAY_H
#define WALRUS_STORE_DELAY_H

#include "store/consume/group_cursor.h"

/* How entries are given back. */
struct return_terms {
    bool is_uncounted; /* walrus_cursor_release(): the delivery does not count, and there is no delay */
    bool has_delay;    /* instead of the backoff */
    uint32_t delay_ms;
    uint32_t max_deliveries; /* entries with so many deliveries are about to move, and get no delay; 0: no limit */
};

/* Gives back first .. end - 1, which one handle holds. Needs outstanding_cut() and queue_state_ready_locked(). */
void delay_run_locked(struct group_cursor *cursor, uint64_t first, uint64_t end, const struct return_terms *terms);

/*
 * Whether the handle's worker runs each job as a process of its own, and reports its failure. The death of that worker
 * is then no failure of its jobs, and a backoff would let later jobs overtake them. Needs the lock.
 */
bool delay_spares_held_locked(const struct walrus_cursor *handle);

/* For a close: gives back all that the handle holds if some of it may have a backoff. May give up the lock to wait. */
bool delay_held_locked(struct walrus_cursor *handle);

#endif
