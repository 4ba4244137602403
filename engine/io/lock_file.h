/*
 * lock_file.h - the lock that keeps a log to one process: flock(2) on a file that names the holder.
 *
 * Such a lock lasts as long as any copy of its descriptor, and a forked child has one. So children close theirs as they
 * are born: else a worker that outlives a killed process would keep the log from its successor. What they have of the
 * log is not theirs to change from then on (lock_file_births).
 */
#ifndef WALRUS_IO_LOCK_FILE_H
#define WALRUS_IO_LOCK_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* How often this process and its ancestors were forked while they had a lock: what was opened at another count belongs
 * to the parent. Changes only while a process has a single thread. */
extern unsigned lock_file_births;

struct lock_file {
    int fd; /* -1: none; else locked, or waited for */
    bool shared; /* another descriptor is to keep the lock after the release */
    struct lock_file *prev, *next;
};

/*
 * Locks the open file `fd`, retrying for wait_ms, and takes it over; closes it on failure. 0 or a negated errno;
 * -EBUSY: *holder says who has it. The struct must stay where it is until the release.
 */
int lock_file_take(struct lock_file *lock, int fd, uint32_t wait_ms, char *holder, size_t holder_size);

/* Who has it, in the words that he left in the file. */
void lock_file_read_holder(int fd, char *holder, size_t holder_size);

/* Does nothing if nothing is locked. */
void lock_file_release(struct lock_file *lock);

/* See walrus_locks_export() and walrus_locks_import(). */
int lock_file_export(int *fds, size_t capacity);
void lock_file_import(const int *fds, size_t count);

#endif
