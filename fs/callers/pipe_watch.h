/*
 * pipe_watch.h - tells when the pipe that another process writes to has lost its reader.
 *
 * inotify reports the last close of a pipe's end, and gives no access to the data. A thread, which starts with the
 * first watch, waits for these events.
 */
#ifndef WALRUSFS_PIPE_WATCH_H
#define WALRUSFS_PIPE_WATCH_H

#include <stdatomic.h>
#include <stdbool.h>
#include <sys/types.h>

struct waiting;

/* Zero-initialize. */
struct pipe_watch {
    atomic_bool is_on; /* false once an end was closed, or another watch of that pipe has ended */
    /* private */
    int number;
    struct waiting *waiting;
    struct pipe_watch *next;
};

/* Watches the thread's standard output, if that is a pipe. Wakes `waiting` when `is_on` turns false. May wait. */
void pipe_watch_begin(struct pipe_watch *watch, pid_t thread_id, struct waiting *waiting);
void pipe_watch_end(struct pipe_watch *watch);

#endif
