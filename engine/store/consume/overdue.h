/*
 * overdue.h - jobs whose last delivery has ended without an answer, and which no consumer may be left to move.
 *
 * A take under a limit marks the last delivery of a job, and gives the cursor its dead-letter topic. So a move follows
 * the terms, and the permissions, of a consumer that could have made it with its next take. When the job timeout or
 * the close of its handle ends that delivery, the job is orphaned (claims/outstanding.h). It is overdue from its
 * timeout on, or ten minutes after the close if that is earlier. walrus_consumers_expire() then moves it. The janitor
 * makes that call, because a move may wait for the thread that ends leases. On a replica the caller makes it under a
 * stamp.
 *
 * A replica has the mark in its exported state. Other logs store it with the count of deliveries, but have no place for
 * a name there. So they store it only if the job is bound for the group's own dead-letter topic. A job that has lost
 * its mark, or whose move was refused, is moved or reported by the next take.
 */
#ifndef WALRUS_STORE_OVERDUE_H
#define WALRUS_STORE_OVERDUE_H

#include "store/consume/group_cursor.h"

/* Call it before a delivery is marked. False when out of memory. Needs the lock. */
bool overdue_set_target_locked(struct group_cursor *cursor, const char *dead_letter, bool is_groups_target);

/* For the close of a handle: gives back its jobs that are in their last delivery. Needs the lock. */
void overdue_orphan_locked(struct walrus_cursor *handle);

/* After an open: gives the last deliveries that were on record their deadlines. */
void overdue_resume(struct walrus_log *log);

/* Leaves all last deliveries of a cursor without handles to the next take. Needs the lock, except during the open. */
void overdue_drop_marks_locked(struct group_cursor *cursor);

/* Whether the cursor may have orphaned jobs. Takes no lock. */
bool overdue_is_noted(const struct group_cursor *cursor);

/* Gets the dead-letter topic if the cursor has overdue jobs. Otherwise it returns false. */
bool overdue_find(struct group_cursor *cursor, char dead_letter[WALRUS_NAME_MAX + 1]);

/*
 * Returns the bytes of the overdue jobs if retention could free more than that once they have moved. Otherwise it
 * returns 0.
 */
uint64_t overdue_bytes_that_pay(struct group_cursor *cursor);

/* Leaves the overdue jobs to the next take. */
void overdue_give_up(struct group_cursor *cursor);

/* Ends a cursor's part in a round of moves: tells the timer of the orphaned jobs that are left. */
void overdue_note_again(struct group_cursor *cursor);

/* For the janitor, which holds no lock: has the overdue jobs moved, if there are any. False: try again later. */
bool overdue_run_timer(struct walrus_log *log);

/* For a close: waits for the timer's moves, and lets no more begin. */
void overdue_stop_timer(struct walrus_log *log);

#endif
