/*
 * daemon.h - going into the background, and signals.
 */
#ifndef WALRUSFS_DAEMON_H
#define WALRUSFS_DAEMON_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

/*
 * Goes on in a child, unless `foreground`. The parent waits: it ends with 0 when the child calls daemon_ready(), or
 * with the child's exit code when that ends before. Messages of the child reach the same stderr until then. To be
 * called before any thread is started. 0, or an errno in the parent when there is no child. With
 * `passes_stop_on`, a signal that stops the waiting parent stops the child too.
 */
int daemon_start(bool foreground, bool passes_stop_on);

/* Tells the parent that the mount answers, and lets go of the terminal. Nothing in the foreground. */
void daemon_ready(void);

/* In the background: sends messages to syslog, and turns the standard descriptors to /dev/null. */
void daemon_leave_terminal(void);

struct signal_watch {
    pthread_t thread;
    void (*on_stop)(void *context);
    void (*on_hangup)(void *context);
    void (*on_tick)(void *context);
    void *context;
    atomic_bool ended;
};

/*
 * Blocks SIGHUP, SIGINT and SIGTERM for this thread and those it starts from now on. To be called before the first
 * thread is started, so that the watch gets them all.
 */
void signals_block(void);

/*
 * Starts a thread that calls on_stop at SIGINT and SIGTERM. At SIGHUP it calls on_hangup, or on_stop if that is NULL.
 * It calls on_tick every two seconds, unless that is NULL. 0 or an errno.
 */
int signals_watch(struct signal_watch *watch, void (*on_stop)(void *context), void (*on_hangup)(void *context),
                  void (*on_tick)(void *context), void *context);

/* Ends the thread. */
void signals_unwatch(struct signal_watch *watch);

#endif
