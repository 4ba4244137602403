/*
 * worker_mark.h - remembers that workers have used a cursor of the default group, which a program can also consume
 * through by accident. The mark is a note, and lasts until the cursor is deleted.
 */
#ifndef WALRUS_STORE_WORKER_MARK_H
#define WALRUS_STORE_WORKER_MARK_H

#include "store/consume/group_cursor.h"

/* For each take of jobs. Only a caller that may wait sets the mark, and syncs it. Call it without the cursor's lock. */
void worker_mark_set(const struct group_cursor *cursor, bool may_wait);

bool worker_mark_is_set(const struct group_cursor *cursor);

/* Also forgets a reader of walrus_nonblock.h. Does no I/O. Returns whether the notes need a sync. */
bool worker_mark_clear(const struct group_cursor *cursor);

#endif
