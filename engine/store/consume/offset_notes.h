/*
 * offset_notes.h - what a cursor cannot hold of a commit: a text, or an offset outside the topic. A note counts while
 * the cursor has the sequence that the note names. A cursor has two notes, so that the old one survives until the
 * cursor has moved. The calls that end in _locked need the cursor's lock.
 */
#ifndef WALRUS_STORE_OFFSET_NOTES_H
#define WALRUS_STORE_OFFSET_NOTES_H

#include <walrus/walrus_broker.h>

#include "format/note_record.h"
#include "store/consume/group_cursor.h"
#include "store/files/notes.h"

#define NO_SEQUENCE UINT64_MAX

/* The cursor's first unfinished entry, or NO_SEQUENCE if it does not exist. */
uint64_t offset_notes_sequence_locked(struct group_cursor *cursor);

/* Gets the commit of a cursor at `sequence`, or else that of one which was `missed` entries earlier. */
void offset_notes_read_locked(struct group_cursor *cursor, uint64_t sequence, uint64_t missed,
                              struct walrus_offset *offset);

struct offset_note_change {
    bool is_made;         /* the notes must be synced before the cursor moves */
    bool outdates_offset; /* without the change, a note would give the new position another offset */
    struct note replaced; /* the twin that did not count, without its text; its count is 0 if there was none */
};

/* Prepares the notes for a move to `sequence`. `*change` must be zero. */
enum walrus_code offset_notes_put_locked(struct group_cursor *cursor, const struct walrus_commit *commit,
                                         uint64_t sequence, struct offset_note_change *change,
                                         struct walrus_error *error);

/*
 * Loads the notes that the next open would find, which differ from the log's after a failed sync. The caller ends
 * `stored` with notes_fini(), also after a failure.
 */
enum walrus_code offset_notes_load_stored(struct walrus_log *log, struct notes *stored, struct walrus_error *error);

/* Whether `stored` would give a cursor at `sequence` an offset that is neither that sequence nor `offset`. */
bool offset_notes_contradict(struct notes *stored, const struct group_cursor *cursor, uint64_t sequence,
                             int64_t offset);

/* Takes a change back while the cursor has not moved, so that a repeated commit finds the same notes. */
void offset_notes_undo_locked(struct group_cursor *cursor, const struct offset_note_change *change);

/* Removes the notes that do not count, so that they do not count again if the cursor returns. */
void offset_notes_drop_stale_locked(struct group_cursor *cursor);

#endif
