/* cursor_move.h - puts a cursor at a place that the caller chooses. */
#ifndef WALRUS_STORE_CURSOR_MOVE_H
#define WALRUS_STORE_CURSOR_MOVE_H

#include "store/consume/group_cursor.h"

/* walrus_cursor_set() and walrus_cursor_move(), arguments checked. A commit of an offset does not count as a move. */
enum walrus_code cursor_set(struct walrus_cursor *handle, uint64_t sequence, bool is_commit,
                            struct walrus_error *error);
enum walrus_code cursor_move(struct walrus_cursor *handle, uint64_t from, uint64_t to, uint64_t *dropped,
                             struct walrus_error *error);

/* The last step of a set, once the cursor is durable at `to`. Needs the lock. */
void cursor_take_position_locked(struct group_cursor *cursor, const struct walrus_position *to);

/*
 * Put these two around a change that can take jobs from their holders (lost_jobs.h), and keep the lock in between. The
 * second must follow even if the first or the change has failed.
 */
enum walrus_code cursor_begin_taking_away_locked(struct group_cursor *cursor, struct walrus_error *error);
void cursor_end_taking_away_locked(struct group_cursor *cursor);

#endif
