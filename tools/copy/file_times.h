/*
 * file_times.h - gives each line of a plain file the time at which it was logged. walrus-copy(1) has the rules.
 *
 * A line's time must not depend on where a load begins, so what a line takes from earlier ones is always read from the
 * file, and never stored.
 */
#ifndef WALRUS_TOOLS_FILE_TIMES_H
#define WALRUS_TOOLS_FILE_TIMES_H

#include <walrus/walrus.h>

#include "service/parse/line_time.h"

/* It starts as zeros, and can serve one file after another. */
struct file_times {
    uint64_t written_ns;  /* the file's last write */
    uint64_t earliest_ns; /* that a stated time may be */

    /* The rest describes the lines before this place. */
    uint64_t serial; /* of the file's row */
    uint64_t offset; /* 0: none */
    struct line_times parser;
    uint64_t stated_ns; /* by the last line that has a time; 0: there is none */
};

/* `seen_s` is a time after which all lines that are still to come were written, or 0. */
void file_times_begin(struct file_times *times, uint64_t serial, uint64_t modified_ns, uint64_t seen_s);

/* For a load at the start of the text. The lines before the first stated time get that time too. */
void file_times_start(struct file_times *times, struct walrus_slice text);

/* For a load after `earlier`, which has whole lines. Returns false if more of the text before it could tell more. */
bool file_times_resume(struct file_times *times, struct walrus_slice earlier);

/* Call it for each line in turn. */
uint64_t file_times_next(struct file_times *times, const char *line, size_t length);

/*
 * True if the lines from the start of `text` on may have been held back since the file's earlier write, by a buffer or
 * by rsync. False if they may only seem late, because they are in another zone. `times` must describe the lines before.
 */
bool file_times_may_be_late(const struct file_times *times, uint64_t earlier_write_ns, struct walrus_slice text);

/* What takes the place of `seen_s` for such lines. */
uint64_t file_times_seen_if_late(const struct file_times *times, uint64_t earlier_write_ns);

/* True if the last stated time would count for a line that is written now. */
bool file_times_are_current(const struct file_times *times);

#endif
