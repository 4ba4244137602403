/*
 * listed_stats.h - answers `ls -l` from one request for many topics, where a lookup would wait for other nodes.
 *
 * ls changes nothing, and prints only after it has looked at every name. So it cannot tell an answer from the start of
 * its listing from a later one. Its answers are never older than that start, than a second, or than a change of a name
 * or a mode that the mount has heard of. To the kernel and to other programs they are like answers that were slow to
 * arrive (fs/cache/node_size.h). Every other program gets listing_walk.h instead.
 *
 * Thread-safe. A thread's own calls come one at a time.
 */
#ifndef WALRUSFS_LISTED_STATS_H
#define WALRUSFS_LISTED_STATS_H

#include <stdbool.h>
#include <sys/stat.h>

#include "fs/state/node_table.h"
#include "service/base/buffer.h"

struct request;

/* As listing_walk_begin() and listing_walk_end(). False if this is not for the caller or the directory. */
bool listed_stats_begin(const struct request *request, const struct node *directory, const struct buffer *names,
                        size_t first);
void listed_stats_end(const struct buffer *names);

/* For a LOOKUP of the next listed name, asks the log for it and those after it. It may wait. True if it has. */
bool listed_stats_fetch(const struct request *request, const struct node *parent);

/* For a LOOKUP. If it returns a node, its lookup is counted and `st` is filled in. It never waits. */
struct node *listed_stats_look_up(struct request *request, struct stat *st);

/* The same for a GETATTR of a directory on the way. */
bool listed_stats_of_directory(const struct request *request, struct stat *st);

/* Call it with the answer that the log has given after one of those two had none. */
void listed_stats_note(const struct request *request, const struct node *node, const struct stat *st);

#endif
