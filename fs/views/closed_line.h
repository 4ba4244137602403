/*
 * closed_line.h - stores a last line exactly once, even if the daemon is killed after its writer's close(2).
 *
 * Until the last close, the line is in the ledger: in the file's block, or beside it if it is long (kept_line.h).
 * The ledger ends with the mount, and some daemons have none. So a line that a close has promised also has a note in
 * the log's directory (line_note.h), until it is appended or a write continues it.
 *
 * Both have the line's stamp (line_stamp.h), so a successor can append the line without knowing how far that had come.
 *
 * The file is locked during each call, or has no other user.
 */
#ifndef WALRUSFS_CLOSED_LINE_H
#define WALRUSFS_CLOSED_LINE_H

#include "fs/line/line.h"
#include "fs/revive/kept_line.h"
#include "fs/views/line_note.h"

struct handover;
struct handover_record;
struct open_file;

/* Starts zeroed. */
struct closed_line {
    struct line_stamp stamp; /* for the file's first HELD line */
    uint64_t closed_ns;      /* the latest close by a writer, which orders the lines for a successor */
    bool was_only_line;      /* of its file, when its note was last looked at */
    struct kept_line copy;
    struct line_note note;
};

/* Call it after each change of the lines, before the file's block is stored. */
void closed_line_keep(struct closed_line *closed, const struct open_file *file, struct lines *lines);

/* As service_append(), for the first HELD line at the last close. */
[[nodiscard]] enum walrus_code closed_line_append(struct closed_line *closed, struct open_file *file,
                                                  struct lines *lines, unsigned flags, struct walrus_error *error);

/* True if a close of the file would sync the note. */
bool closed_line_is_durable(const struct open_file *file, const struct lines *lines);

void closed_line_save(const struct closed_line *closed, const struct lines *lines, struct handover *state);

/* Call it after the lines were restored. */
void closed_line_restore(struct closed_line *closed, const struct open_file *file, const struct lines *lines,
                         const struct handover_record *record);

/* A line that is still HELD keeps its note and its stamp, for the successor. */
void closed_line_fini(struct closed_line *closed, const struct lines *lines);

#endif
