/*
 * worker_mark.h - remembers that workers have taken jobs through a cursor. That tells a queue from a log that a group
 * merely reads, on purpose or by accident. The mark lasts until the cursor is deleted. It is a note, or a bit in the
 * cursor's slot if the disk was full when the first worker came.
 */
#ifndef WALRUS_STORE_WORKER_MARK_H
#define WALRUS_STORE_WORKER_MARK_H

#include "store/consume/group_cursor.h"

/*
 * For each take of jobs, which must not go on after a failure. Only a caller that may wait sets the mark, and it is
 * then durable. Call it without the cursor's lock.
 */
[[nodiscard]] enum walrus_code worker_mark_set(struct group_cursor *cursor, bool may_wait, struct walrus_error *error);

bool worker_mark_is_set(const struct group_cursor *cursor);

/*
 * Whether the cursor's unfinished entries are jobs, which nothing may drop by the way. A queue's are, and so are those
 * of a named group with a job timeout or a dead-letter topic, even before the first worker. Takes only the notes' lock.
 */
bool worker_mark_has_jobs(const struct group_cursor *cursor);

/* Also forgets a reader of walrus_nonblock.h. Does no I/O. Returns whether the notes need a sync. */
bool worker_mark_clear(struct group_cursor *cursor);

#endif
