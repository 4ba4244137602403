/* gzip.h - reads the text of a topic that holds a gzip file, as logrotate leaves them. */
#ifndef WALRUS_GREP_GZIP_H
#define WALRUS_GREP_GZIP_H

#include <isa-l/igzip_lib.h>

#include "tools/report/replay.h"

/* Set the first part, zero the rest, and free `rest` at the end. */
struct gzip {
    struct replay *replay; /* at the first entry */
    uint64_t to;

    struct inflate_state state;
    bool is_in_member; /* a file can be several, one after the other */
    size_t next_entry;
    struct buffer rest; /* the start of a line */
    int status;         /* an exit code, whose reason has been printed */
};

/* Fills the empty buffer with the next whole lines. Returns false at the end, or after a failure. */
bool gzip_read(struct gzip *gzip, struct buffer *text);

/* A time that no line is later than, from the first entry. */
uint64_t gzip_time_ns(const struct walrus_entry *first);

#endif
