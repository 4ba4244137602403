/*
 * cursor_worker.h - a thread of the log for what consumers should not wait for: checkpoints ahead of time, and waking
 * others when a lease or a delay ends. It starts with the first thing there is to do.
 *
 * Without it (no thread to be had) everything works the same: checkpoints are waited for, and what a lease held is
 * found free by whoever takes next; only nobody is woken for it.
 */
#ifndef WALRUS_STORE_CURSOR_WORKER_H
#define WALRUS_STORE_CURSOR_WORKER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/thread.h"

struct group_cursor;
struct queue_file;
struct system_clock;
struct walrus_log;

#define CHECKPOINTS_AT_ONCE 64u

/* Writes the checkpoints that at most CHECKPOINTS_AT_ONCE cursors have asked for. */
typedef void cursor_worker_task(struct group_cursor **cursors, size_t count);
typedef void cursor_worker_visit(struct group_cursor *cursor);

struct cursor_worker {
    struct worker_thread thread; /* a cursor's lock may be held when its lock is taken, not the other way round */
    struct system_clock *clock;  /* the log's */
    /* its lock */
    struct group_cursor *queue; /* wait for a checkpoint; each with a reference, and one to its topic */
    cursor_worker_task *task;   /* for the cursors in the queue */
    struct group_cursor *later; /* wait for `visit` until `later_ns`; with references as in the queue */
    cursor_worker_visit *visit;
    uint64_t later_ns;
    struct queue_file *unsynced; /* waits for a sync, or NULL */
    struct group_cursor *leases;
    _Atomic bool asked; /* something was put into the queue since the worker looked; read without the lock */
    uint64_t wake_ns;   /* when it means to look at the leases again */
    uint64_t slept_ns;  /* system_clock_slept_ns() at its last look at the delays */
    int alarm_fd;       /* a timer that counts the time that the machine sleeps; -1 until a delay needs it */
    bool awaits_alarm;  /* it waits for that, and not for the thread's condition */
    bool is_stopping;
};

void cursor_worker_init(struct cursor_worker *worker, struct system_clock *clock);
/* Ends the thread when it is through with its queue. */
void cursor_worker_stop(struct cursor_worker *worker);
void cursor_worker_fini(struct cursor_worker *worker);

/* Has `task` called for the cursor soon, once. False: nobody is there to do it. Needs the cursor's lock. */
bool cursor_worker_ask_checkpoint(struct group_cursor *cursor, cursor_worker_task *task);

/* Has `visit` called for the cursor within 50 ms. Ask again only after that call has begun. Otherwise as above. */
bool cursor_worker_ask_later(struct group_cursor *cursor, cursor_worker_visit *visit);

/* Has the log's queue file synced soon. False: nobody is there to do it. */
bool cursor_worker_ask_sync(struct walrus_log *log, struct queue_file *file);

/* When the cursor's next lease ends (NO_LEASE: it has none). Needs the cursor's lock. */
void cursor_worker_note_lease(struct group_cursor *cursor, uint64_t lease_end_ns);
/* The same with the cursor's own next lease. */
void cursor_worker_note_leases(struct group_cursor *cursor);

/* walrus_consumers_next_deadline() and walrus_consumers_expire(). On a replica the thread leaves leases alone. */
uint64_t cursor_worker_next_deadline(struct walrus_log *log);
void cursor_worker_expire(struct walrus_log *log);

#endif
