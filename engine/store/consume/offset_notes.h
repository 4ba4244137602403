/*
 * offset_notes.h - what a cursor cannot hold of a commit: a text, or an offset outside the topic. A note counts while
 * the cursor has the sequence that the note names. A cursor has two notes, so that the old one survives until the
 * cursor has moved. All calls need the cursor's lock.
 */
#ifndef WALRUS_STORE_OFFSET_NOTES_H
#define WALRUS_STORE_OFFSET_NOTES_H

#include <walrus/walrus_broker.h>

#include "store/consume/group_cursor.h"

#define NO_SEQUENCE UINT64_MAX

/* The cursor's first unfinished entry, or NO_SEQUENCE if it does not exist. */
uint64_t offset_notes_sequence_locked(struct group_cursor *cursor);

/* Gets the commit of a cursor at `sequence`, or else that of one which was `missed` entries earlier. */
void offset_notes_read_locked(struct group_cursor *cursor, uint64_t sequence, uint64_t missed,
                              struct walrus_offset *offset);

/* Prepares the notes for a move to `sequence`. Sets `*has_changed` if they must be synced before it. */
enum walrus_code offset_notes_put_locked(struct group_cursor *cursor, const struct walrus_commit *commit,
                                         uint64_t sequence, bool *has_changed, struct walrus_error *error);

/* Removes the notes that do not count, so that they do not count again if the cursor returns. */
void offset_notes_drop_stale_locked(struct group_cursor *cursor);

#endif
