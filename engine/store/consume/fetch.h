/* fetch.h - finds the entries that a cursor hands out next, for a read and for a take. */
#ifndef WALRUS_STORE_FETCH_H
#define WALRUS_STORE_FETCH_H

#include <walrus/walrus.h>

#include "store/consume/schedule.h"

/*
 * Reads the next entries that are ready: of those given back or passed over, else new ones. For a call that had given
 * up the lock, with the entries and the run as they were then: nothing is read if new ones are still the next. Needs
 * the lock.
 */
enum walrus_code cursor_fetch_locked(struct group_cursor *cursor, const struct walrus_read_limits *limits,
                                     struct walrus_entries *entries, struct cursor_run *run,
                                     struct walrus_error *error);

/* Fills the empty read-ahead if the next entries were just appended, so that no disk is needed. Needs the lock. */
void cursor_read_fresh_locked(struct group_cursor *cursor);

void cursor_drop_ahead_locked(struct group_cursor *cursor);

/*
 * After a fetch that succeeded. True: its search is unfinished, so the call must start again; others have had the lock
 * meanwhile. A replica ends the call instead, and a call that may not wait fails. Needs the lock.
 */
bool cursor_search_goes_on_locked(struct walrus_cursor *handle, const struct cursor_run *run, unsigned flags,
                                  enum walrus_code *code, struct walrus_error *error);

#endif
