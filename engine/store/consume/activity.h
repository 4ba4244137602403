/*
 * activity.h - what the workers of a cursor have done since the log was opened. It is never stored, and no call's
 * result depends on it, so replicas may differ in it. The calls whose names say so need the cursor's lock.
 */
#ifndef WALRUS_STORE_ACTIVITY_H
#define WALRUS_STORE_ACTIVITY_H

#include "store/consume/group_cursor.h"

/* It takes only the topic's lock, because the cursor's is held across syncs. */
void activity_note_open(struct walrus_cursor *handle);
void activity_note_close_locked(struct walrus_cursor *handle);

/* `is_job` is false for a reader's batch, of which giving back a part is no failure. */
void activity_note_take_locked(struct walrus_cursor *handle, uint64_t now_ns, bool is_job);

/* Call it while the jobs are still outstanding. */
void activity_note_acknowledged_locked(struct group_cursor *cursor, uint64_t first, uint64_t end);

void activity_note_failure_locked(struct group_cursor *cursor, uint64_t count);

/* Call it after a set, a move or a commit has given the cursor another position. */
void activity_note_position_locked(struct group_cursor *cursor);

/* Leaves `has_kafka_members` and `has_had_workers` false. */
struct walrus_activity_info activity_describe_locked(struct group_cursor *cursor);

/* The machine's name points into the handle. The list of handles needs the topic's lock too. */
struct walrus_worker activity_of_worker_locked(const struct walrus_cursor *handle);

#endif
