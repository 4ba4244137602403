/* freed_space.h - btrfs counts freed space as free only after its next commit, which can take half a minute. */
#ifndef WALRUS_IO_FREED_SPACE_H
#define WALRUS_IO_FREED_SPACE_H

#include "io/io.h"

/* Waits until io_ops.free_bytes includes what has been freed so far. `directory` is the io below any overlay. */
void freed_space_await(struct io *directory);

#endif
