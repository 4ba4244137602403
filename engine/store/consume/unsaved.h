/*
 * unsaved.h - notes the state of consumers that a full disk has left in memory.
 *
 * A call that goes on without its records (queue_state.h) or notes (offsets.c) tells the janitor,
 * because no later call may come. The janitor stores the state soon after there is space again (unsaved_retry.h). A
 * replica does not need this, because a snapshot restores it after a crash.
 */
#ifndef WALRUS_STORE_UNSAVED_H
#define WALRUS_STORE_UNSAVED_H

#include "store/consume/group_cursor.h"

#define UNSAVED_LOOK_NS UINT64_C(1000000000)

/* The log's notes have found no space. */
void unsaved_note(struct walrus_log *log);

/* Records of the cursor have found no space. Needs the cursor's lock. */
void unsaved_note_cursor_locked(struct group_cursor *cursor);

#endif
