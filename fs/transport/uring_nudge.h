/*
 * uring_nudge.h - gets requests moving that the kernel has put aside.
 *
 * A request that finds no entry of its CPU with the kernel is put into a list, and what the kernel looks into that list
 * for is an entry that comes back with an answer, never one that is new (fs/fuse/dev_uring.c of Linux 6.14 to 6.18:
 * fuse_uring_commit_fetch() fetches the next request, registering an entry only makes it available). So where all
 * entries were taken by requests that wait (for a disk, a lock, a message), what was put aside waits as long as they
 * do, whatever is registered meanwhile: seen as a stat(2) that took as long as two syncs of others.
 *
 * A thread then asks for something itself, on that CPU: its statfs(2) of the mount takes one of the new entries, is
 * answered at once, and its entry comes back for the next request that was put aside. The queue asks for as many as it
 * takes.
 */
#ifndef WALRUSFS_URING_NUDGE_H
#define WALRUSFS_URING_NUDGE_H

#include <stdbool.h>
#include <sys/types.h>

struct uring_nudge;

/* Starts the thread, for CPUs below `cpu_count`. NULL: it could not be, and what is put aside waits. */
struct uring_nudge *uring_nudge_start(const char *mountpoint, unsigned cpu_count);

/* It asks for nothing any more. Does not wait for what it has under way, which may end with the connection only. */
void uring_nudge_stop(struct uring_nudge *nudge);

/* After uring_nudge_stop(), when nobody calls the two below any more. All of these take NULL. */
void uring_nudge_free(struct uring_nudge *nudge);

/* A request was put aside on this CPU, perhaps. Any thread; does not wait. */
void uring_nudge_ask(struct uring_nudge *nudge, unsigned cpu);

/* Is this the thread that asks (as the kernel names it in a request)? It wants an answer, and does not look at it. */
bool uring_nudge_is(const struct uring_nudge *nudge, pid_t thread_id);

#endif
