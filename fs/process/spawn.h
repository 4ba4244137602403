/*
 * spawn.h - starts the installed daemon as the successor of a running one. The mounter does this, because the sandbox
 * forbids it to the daemon. The program and its arguments are fixed before the sandbox, so the daemon cannot use a
 * restart to gain rights.
 */
#ifndef WALRUSFS_SPAWN_H
#define WALRUSFS_SPAWN_H

#include "fs/process/options.h"

/* The descriptors that a successor starts with. Its standard error goes to the predecessor until it takes over. */
enum {
    SPAWN_FD_CHANNEL = 3, /* a socket to the predecessor; the successor's pid_t is the first thing written to it */
    SPAWN_FD_STDERR,      /* the daemon's real standard error */
    SPAWN_FD_METRICS,     /* the listening socket of -o metrics; closed if there is none */
    SPAWN_FD_END,
};

/* Bytes on the channel; restart.c has their order. */
#define SUCCESSOR_STARTED 'S'
#define SUCCESSOR_READY 'R'
#define SUCCESSOR_GO 'G'

struct spawn_fds {
    int channel;
    int messages;
    int metrics; /* or -1 */
};

/* Remembers the path by which this program was started. Call before the current directory changes. */
void spawn_init(void);

/* Starts the successor, which is not a child of the caller. A failure is written to fds->messages. */
void spawn_successor(const struct fs_options *options, const struct spawn_fds *fds);

#endif
