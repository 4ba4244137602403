/* line_writer.h - which line a call belongs to. Only fs/line uses it; see WRITERS and PASSING A LINE ON in line.h. */
#ifndef WALRUSFS_LINE_WRITER_H
#define WALRUSFS_LINE_WRITER_H

#include "fs/line/line_state.h"

bool line_is_callers(struct step *step, const struct line *line);
struct line *line_find_callers(struct step *step);

/* A line that can outlive its writer needs the process, because the lock owner may then be another's. */
void line_note_process(struct step *step, struct line *line);

void line_forget_writer(struct line *line);

/* The exit of a writer is no event if it has closed before, or if closes do not arrive. */
void line_find_exited_writers(const struct step *step, const struct line *own);

/* Returns the line that the event's write belongs to, which may be a new one. The caller becomes its writer. */
struct line *line_claim(struct step *step);

#endif
