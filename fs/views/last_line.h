/*
 * last_line.h - the last line of a control file, if it has no newline. It runs, or the writer's close fails.
 *
 * In .config, .cursor, .work and .consume, each write(2) is a whole command and runs at once. .batch and .jobs take a
 * stream of lines instead, which a program's buffer can cut anywhere. They keep an unfinished line, and use this module
 * for their `flush`.
 *
 * The close runs the line unless it may be the start of a longer one, whose writer was killed. The close then fails and
 * keeps the line, because a shell closes a copy of the descriptor after each command and may still finish the line.
 */
#ifndef WALRUSFS_LAST_LINE_H
#define WALRUSFS_LAST_LINE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct handover;
struct handover_record;
struct open_file;
struct request;

struct last_line {
    _Atomic uint64_t writer; /* the lock owner of the last write */
};

/* The file is locked during both calls. */
struct last_line_calls {
    /* True if the writer's close has a line to run, or an error to report. */
    bool (*is_due)(const struct open_file *file);
    /* Runs the line or refuses it, and may wait. Returns 0 or the errno of the close. */
    int (*finish)(struct request *request, struct open_file *file);
};

/* Call it for each write. */
void last_line_note_writer(struct last_line *line, const struct request *request);

/* True if the request comes from the process that has written last. */
bool last_line_is_callers(const struct last_line *line, const struct request *request);

/* The `flush` of such a kind. The closes of other processes have no effect. */
bool last_line_flush(const struct last_line *line, struct request *request, bool may_wait,
                     const struct last_line_calls *calls);

/* For `finish`: explains that the line was not run, and returns EINVAL. */
int last_line_refuse(const struct request *request, const char *reason);

void last_line_save(const struct last_line *line, struct handover *state);
void last_line_restore(struct last_line *line, const struct handover_record *record);

#endif
