/*
 * gzip.h - reads the text of a topic that holds gzip data: a file as logrotate leaves it, or a log that still grows.
 *
 * The data is a series of members, which can only be inflated from their start. A line belongs to the entry that
 * completes it. So any range of entries has its own lines, and reading it begins at the member that it starts in.
 */
#ifndef WALRUS_GREP_GZIP_H
#define WALRUS_GREP_GZIP_H

#include "tools/report/replay.h"

/* Set the first part, zero the rest, and end it with gzip_close(). */
struct gzip {
    uint64_t first, end; /* the sequences of the whole topic */
    uint64_t since_ns;   /* earlier lines count as old */
    bool is_followed;    /* an unfinished member is no error, and an error does not end the command */

    struct gzip_reader *reader;
    int status; /* of the present range: an exit code, whose reason has been printed */
};

enum gzip_text : uint8_t { GZIP_NO_TEXT, GZIP_OLD_TEXT, GZIP_TEXT };

/* Prepares for a range that starts at the replay's position. Returns false after a failure, or in an outage. */
[[nodiscard]] bool gzip_begin(struct gzip *gzip, const struct replay *replay);

/* Fills the empty buffer with the next whole lines of the entries before `to`. After damage, the next member follows.
 */
enum gzip_text gzip_read(struct gzip *gzip, struct replay *replay, uint64_t to, struct buffer *text);

/* Ends a range, and returns its exit code. A follower keeps the state of an unfinished member. */
int gzip_end(struct gzip *gzip, const struct replay *replay);

void gzip_close(struct gzip *gzip);

/* The time of the last line, or 0 after a failure. */
uint64_t gzip_last_time_ns(const struct gzip *gzip, const struct replay *replay);

#endif
