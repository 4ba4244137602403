/*
 * reserve_ahead.h - whether it pays to reserve more space than a block needs.
 *
 * Most file systems then need fewer calls. But btrfs makes one extent of each reservation, and frees an extent only as
 * a whole, so one small block that stays would keep the space of all its neighbors. And without fallocate(2), every
 * reserved byte must be written.
 */
#ifndef WALRUS_IO_RESERVE_AHEAD_H
#define WALRUS_IO_RESERVE_AHEAD_H

#include <stdbool.h>

/* The file must be open for writing, and its first byte must have its space already. */
bool reserve_ahead_pays(int fd);

#endif
