/*
 * drawing.h - single operations that draw on the ballast of `io`, if it has one, as a removal does (ballast.h).
 *
 * They are for what an open or a close cannot do without. At a btrfs quota, each of them needs space. All return 0 or a
 * negated errno.
 */
#ifndef WALRUS_IO_DRAWING_H
#define WALRUS_IO_DRAWING_H

#include "io/io.h"

int drawing_open(struct io *io, const char *name, unsigned flags, struct io_file **file);
int drawing_rename(struct io *io, const char *from, const char *to);
int drawing_truncate(struct io *io, struct io_file *file, uint64_t size);
[[nodiscard]] int drawing_write(struct io *io, struct io_file *file, const void *bytes, size_t size, uint64_t offset);

#endif
