/*
 * io_overlay.h - a directory that is only read, with what is changed in it kept in memory above it.
 *
 * Recovery writes: it puts the journal into its places, wipes parts of batches, removes files. On an overlay the very
 * same recovery opens a log that cannot be written, and so shows exactly what an ordinary open would.
 *
 * Unlike other backends it is for one thread until it is frozen. The memory that it takes is what was written to it.
 */
#ifndef WALRUS_IO_IO_OVERLAY_H
#define WALRUS_IO_IO_OVERLAY_H

#include "io/io.h"

/* Becomes the owner of `below`, also on failure (NULL: out of memory). Locking is passed on to it. */
struct io *io_overlay_open(struct io *below);

/* From here on files that are open can be read by any thread, and all that would change or open something is -EROFS. */
void io_overlay_freeze(struct io *overlay);

#endif
