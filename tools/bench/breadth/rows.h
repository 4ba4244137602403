/* rows.h - the table of `walrus bench breadth`: commands for bash, each beside its obvious baseline. */
#ifndef WALRUS_BENCH_BREADTH_ROWS_H
#define WALRUS_BENCH_BREADTH_ROWS_H

#include <stddef.h>

enum interface { VIA_MOUNT, VIA_DAEMON, VIA_DIRECT, VIA_URL, VIA_REMOTE, VIA_CLUSTER, INTERFACE_COUNT };

/*
 * The commands of a run share one shell, in which mnt is the mount, `walrus` finds the log without options, plain is a
 * directory for ordinary files, and $T is a new name. $N is the number of short lines, and $PORT the server's port.
 */
struct breadth_row {
    const char *name;
    unsigned interfaces; /* a bit for each */
    const char *against; /* the baseline in words; if it starts with "Redis" or "rsyslog", the row needs that */
    const char *before;  /* not timed; may be NULL */
    const char *ours;
    const char *theirs;
    const char *check;  /* that the work was done; NULL: both commands print the same */
    const char *sizes;  /* if not NULL, two words with bytes, which the row compares instead of the times */
    bool has_own_times; /* those words are microseconds instead */
};

extern const struct breadth_row breadth_rows[];
extern const size_t breadth_row_count;

/* Writes the seeded input files. */
extern const char breadth_inputs[];

/* The functions that the rows call. */
extern const char breadth_functions[];

#endif
