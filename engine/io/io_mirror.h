/*
 * io_mirror.h - small files that are written to a directory and read from memory.
 *
 * A file is read from the disk once, when it is first opened. Later damage on the disk cannot change what a reader
 * gets. A replica keeps its catalog and cursors so, because its points go to other nodes. Thread-safe.
 */
#ifndef WALRUS_IO_IO_MIRROR_H
#define WALRUS_IO_IO_MIRROR_H

#include "io/io.h"

/* `below` stays the caller's and must outlive the result. NULL without memory. */
struct io *io_mirror_open(struct io *below);

/* 1 if the disk has the same bytes under `name` as the memory, or the name was never opened. Otherwise 0. */
int io_mirror_matches(struct io *io, const char *name);

#endif
