/*
 * plain_readers.h - remembers the last programs that have consumed through .drain or .consume without acknowledging.
 *
 * The daemon cannot see what becomes of their entries. So .stat says which ones each has taken, and the user can move
 * the cursor back if that program has failed. The list is in this daemon's memory, and is thread-safe.
 */
#ifndef WALRUSFS_PLAIN_READERS_H
#define WALRUSFS_PLAIN_READERS_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include <walrus/walrus.h>

struct buffer;
struct open_file;

/* A read by this thread has consumed `count` entries, which is at least one. */
void plain_readers_took(struct open_file *file, pid_t thread_id, const struct walrus_entry *entries, size_t count);

/* The group has got back what the file took from `sequence` on. */
void plain_readers_gave_back(struct open_file *file, uint64_t sequence);

/* Adds the lines of .stat for the file's topic, the latest reader first. */
void plain_readers_describe(const struct open_file *file, struct buffer *text);

#endif
