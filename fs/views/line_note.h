/*
 * line_note.h - files in the log's directory that hold the closed lines which are not appended yet.
 *
 * The page cache outlives the daemon, so the next start finds these notes after a kill (left_lines.h). A note is synced
 * only if it says so. Any other note may be out of date after the machine has restarted, and then does not count.
 *
 * The files `.line-N` are used again and again, because creating one costs more than the append. A daemon has one set
 * of them, and none if its log is remote. Calls for different notes may run at the same time.
 */
#ifndef WALRUSFS_LINE_NOTE_H
#define WALRUSFS_LINE_NOTE_H

#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "fs/views/line_stamp.h"

/* What a note says about its line. */
struct line_facts {
    char topic_name[WALRUS_NAME_MAX + 1];
    uint64_t topic_id;
    uint64_t topic_created_ns;
    uint64_t handle; /* of the open file */
    uint64_t closed_ns;
    struct line_stamp stamp;
    bool is_durable;
};

/* Starts zeroed. */
struct line_note {
    size_t number; /* of its file; 0: it has none */
    size_t length; /* of the line's bytes in that file */
    uint64_t line_sum;
    uint64_t header_sum; /* 0: the file promises nothing now */
    bool is_synced;      /* the promise, so each further call waits for the disk */
};

/* A note that was there before line_notes_open(). */
struct found_note {
    struct line_note note;
    struct line_facts facts;
    bool is_current; /* false if a power cut may have undone a later change */
};

/* ---- all notes; on the daemon's main thread ---- */

/* `directory_fd` stays the caller's. Without this call, the calls for one note do nothing. */
void line_notes_open(int directory_fd, bool is_read_only);

/* Removes the files that hold no note. */
void line_notes_close(void);

/* The caller may change the notes and their order. Valid until line_notes_close(). */
struct found_note *line_notes_found(size_t *count);

/*
 * After a restart, removes this process's notes unless the successor has made them its own. A version that keeps no
 * notes appends those lines too, so a later start would store them twice.
 */
void line_notes_give_up(int directory_fd);

/* ---- one note ---- */

/* Takes over the predecessor's note for an open file, if there is one. Store or drop it next. */
void line_note_adopt(struct line_note *note, uint64_t handle, uint64_t topic_id);

/*
 * With `has_grown`, the line begins with that of the last call, so only its rest is written. A failure is reported and
 * leaves no note, because the line is still safe unless the daemon is killed too.
 */
void line_note_store(struct line_note *note, const struct line_facts *facts, struct walrus_slice line, bool has_grown);

/* The line goes on. Its bytes stay for the next line_note_store(). */
void line_note_withdraw(struct line_note *note);

/* The line has ended. */
void line_note_drop(struct line_note *note);

/* Reads the note->length bytes of a found note. Returns 0 or an errno; EBADMSG if they are damaged. */
[[nodiscard]] int line_note_read(const struct line_note *note, void *bytes);

#endif
