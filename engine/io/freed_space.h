/*
 * freed_space.h - the free space of a file system. On btrfs, statvfs shows neither an allocation nor freed space before
 * the next commit, which can take half a minute.
 */
#ifndef WALRUS_IO_FREED_SPACE_H
#define WALRUS_IO_FREED_SPACE_H

#include "io/io.h"

/* The free bytes of the file system of `fd`, less what has been allocated so far. Returns 0 or a negated errno. */
int freed_space_measure(int fd, uint64_t *bytes);

/* Waits until io_ops.free_bytes includes what has been freed so far. `directory` is the io below any overlay. */
void freed_space_await(struct io *directory);

/* Whether this is btrfs with quotas, which io_ops.free_bytes does not show. `directory` is as above. */
bool freed_space_has_quotas(struct io *directory);

#endif
