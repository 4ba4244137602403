/*
 * own_space.h - gives a file disk space of its own, so that overwriting it needs none.
 *
 * A copy can take that away in two ways. On XFS, cp shares the blocks between both files, and the first write to each
 * then needs a new one. A sparse copy turns the zeros that were written as a reserve into holes.
 */
#ifndef WALRUS_IO_OWN_SPACE_H
#define WALRUS_IO_OWN_SPACE_H

#include <stdbool.h>
#include <stdint.h>

/* Whether another file uses blocks of the range. False also if the file system does not tell. */
bool own_space_is_shared(int fd, uint64_t from, uint64_t to);

/* As io_ops.has_own_space. */
bool own_space_check(int fd);

/* As io_ops.own_space, for a file that is open for writing. */
void own_space_take(int fd);

/* Stores the inode's identity in an extended attribute of the file. A copy then has none, or that of another inode. */
void own_space_sign(int fd);
bool own_space_is_signed(int fd);

#endif
