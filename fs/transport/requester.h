/* requester.h - the thread that waits for a request, and whether a signal asks it to end. */
#ifndef WALRUSFS_REQUESTER_H
#define WALRUSFS_REQUESTER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct requester {
    pid_t thread_id;    /* 0: the kernel itself, or a process outside the daemon's PID namespace */
    uint64_t unique;    /* of the request */
    bool cannot_repeat; /* a failed attempt has an effect, and programs repeat a call after EINTR */
};

/* Says whom this thread works for. A zeroed value means nobody. */
void requester_set_current(struct requester requester);

/* Call it for each FUSE_INTERRUPT. */
void requester_note_interrupt(uint64_t unique);

/*
 * EINTR, or with `cannot_repeat` ETIMEDOUT, if the current caller has a signal such as SIGINT or SIGKILL. Otherwise 0.
 * Routine signals such as SIGCHLD do not
 * count, because programs do not expect them to fail a call on a file. If /proc does not show the caller, all count.
 */
int requester_interruption(void);

#endif
