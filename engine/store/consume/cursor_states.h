/*
 * cursor_states.h - the states and invariants of a cursor, and what a crash leaves at each step. Read this first.
 *
 * A cursor says which entries of a topic a group has finished. Memory has the whole truth (claims/claims.h). The disk
 * has a *slot* with one sequence (checkpoint.h), and *records* for the entries from there on (queue_state.h).
 *
 *          durable_sequence     low                              position              end of the topic
 *   --------------|--------------|----------------------------------|-------------------------|
 *      finished   |  finished,   | outstanding, or finished out of  |          new
 *                 | but the slot |              order               |
 *                 |     lags     |                                  |
 *
 * The states of an entry:
 *
 *   new        nobody has had it. A take makes it held, and a read finished. Either can pass over it, and it then waits
 *   waiting    it was given back, or waits for its key or its time. Once it is ready, it comes before all new entries
 *   held       a handle has taken it. A give-back, a timeout or a close makes it wait, and an answer makes it settle
 *   lapsed     its plain lease has ended. Any handle can take it, and until then its holder can still answer
 *   settling   a round of acknowledgements or a move to a dead-letter topic holds it during a sync, without a lease.
 *              It is then finished, or after a failure held as before. At-least-once groups skip this state
 *   finished   it was acknowledged, read, cancelled or moved to a dead-letter topic
 *
 * Waiting, held, lapsed and settling entries are *outstanding*. The table in cursor_states.c says which events change
 * which states, and the calls below check it. Three changes concern the whole set, and happen inside claims/: an open
 * makes all outstanding entries wait, time ends leases and delays, and a trim finishes what waits before it.
 *
 *   step                                      after a kill there           after a power cut there
 *   take (acknowledge.h)
 *   1. write the count, if the take has one   the job waits, counted       the count may be lost
 *   2. under a limit, sync the count unless   likewise                     the job is counted or uncertain
 *      it is reserved (first_delivery.h)
 *   3. hand the job out                       likewise                     likewise
 *   strict acknowledgement (ack_commit.h)
 *   1. join the cursor's queue                the job waits                the job waits
 *   2. a round holds the job                  likewise                     likewise
 *   3. write the slot or a done record        the job is finished          it waits or is finished
 *   4. sync, and then answer                  likewise                     the job is finished
 *   5. the slot follows a record              likewise                     likewise
 *   acknowledgement with results (results.h), in place of steps 3 and 4
 *   3. write a record that names the results  the job waits                the job waits
 *   4. sync it, and store the results         both are there, or neither   both are there, or neither
 *   5. answer                                 both are there               both are there
 *   at-least-once acknowledgement, of interval n
 *   1. finish the job in memory, and answer   up to n jobs come again      up to n jobs come again
 *   2. the worker writes and syncs the slot   earlier jobs are finished    earlier jobs are finished, after the sync
 *   move of the cursor (queue_state.h)
 *   1. sync the records of a new epoch        nothing has changed          nothing has changed
 *   2. write and sync the slot that names it  the cursor has moved         it has moved wholly, or not at all
 *
 * The invariants. group_cursor_unlock() asserts the first five, and the others are asserted before
 * the write that they protect.
 *
 *  1. Every outstanding entry is before the position. So no entry is handed out both as new and as waiting.
 *  2. The durable sequence is at most `low`. So no crash loses an entry that is unfinished and retained.
 *  3. The slot is ahead of the durable sequence only for a fast reader (reserve.h), and then no handle holds an entry.
 *  4. Only a cursor that exists has records, because they count only under the epoch that its slot names.
 *  5. First deliveries are reserved only by a record of the present epoch.
 *  6. An entry is durable before a slot or a record calls it finished, or in the same frame of the journal. Otherwise a
 *     new entry could get its sequence after a power cut, and would never be delivered.
 *  7. A write of the slot leaves its durable copy alone, so a torn write loses nothing.
 *  8. The epoch does not change while entries are settling, because their round writes records without the lock.
 *  9. Only the holder of an entry acknowledges it, so none is finished twice. The table of transitions says that.
 * 10. A limit moves only an entry that has a count. An uncertain entry has none, so it runs before it can be moved.
 *
 * A replica syncs nothing, because it is restored from a snapshot after a crash. On a full disk, records can be missing
 * until there is space (queue_state.h). A crash then repeats jobs and lowers counts, but loses no job.
 */
#ifndef WALRUS_STORE_CURSOR_STATES_H
#define WALRUS_STORE_CURSOR_STATES_H

#include "store/consume/group_cursor.h"
#include "store/files/must.h"

/* Bits, so that the table can name several. */
enum entry_state {
    ENTRY_NEW = 1 << 0,
    ENTRY_WAITING = 1 << 1,
    ENTRY_HELD = 1 << 2,
    ENTRY_LAPSED = 1 << 3,
    ENTRY_SETTLING = 1 << 4,
    ENTRY_FINISHED = 1 << 5
};

/* The rows of the table. */
enum cursor_event {
    EVENT_READ,
    EVENT_PASS_OVER,
    EVENT_TAKE,
    EVENT_CLAIM,
    EVENT_UNREAD,
    EVENT_EXTEND,
    EVENT_GIVE_BACK,
    EVENT_RESCHEDULE,
    EVENT_ACKNOWLEDGE,
    EVENT_BEGIN_ROUND,
    EVENT_BEGIN_LETTER,
    EVENT_SETTLE,
    EVENT_CANCEL,
    EVENT_MOVE
};

/* Whether the event may take all of the entries first .. end - 1 from their present states to `to`. */
bool cursor_allows_locked(const struct group_cursor *cursor, enum cursor_event event, uint64_t first, uint64_t end,
                          enum entry_state to);

static inline enum entry_state state_under(const struct claim_terms *terms)
{
    if (!terms->holder)
        return ENTRY_WAITING;
    return terms->holder->is_handle ? ENTRY_HELD : ENTRY_SETTLING;
}

/* Passes outstanding entries, which are cut, to the holder of `terms`, or makes them wait. */
static inline void cursor_pass_locked(struct group_cursor *cursor, enum cursor_event event, uint64_t first,
                                      uint64_t end, const struct claim_terms *terms)
{
    MUST(cursor_allows_locked(cursor, event, first, end, state_under(terms)));
    /* A timeout would hand them out during the sync. */
    MUST(state_under(terms) != ENTRY_SETTLING || terms->lease_end_ns == NO_LEASE);
    outstanding_pass(&cursor->claims.outstanding, first, end, terms);
}

/* Finishes outstanding entries, which are cut. */
static inline void cursor_remove_locked(struct group_cursor *cursor, enum cursor_event event, uint64_t first,
                                        uint64_t end)
{
    MUST(cursor_allows_locked(cursor, event, first, end, ENTRY_FINISHED));
    outstanding_remove(&cursor->claims.outstanding, first, end);
}

#endif
