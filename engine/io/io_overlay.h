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

/* From here on any thread can read files and open them read-only. All that would change something is -EROFS. */
void io_overlay_freeze(struct io *overlay);

/*
 * Repeats the changes and syncs of a frozen overlay in the directory below, in their order. From then on the overlay
 * and its open files pass every operation through. Call it once. After a failure it stays frozen. 0 or a negated errno.
 */
int io_overlay_thaw(struct io *overlay);

/* Whether `file` belongs to an overlay that may show other bytes in this range than the file of its name below. */
bool io_overlay_hides(struct io_file *file, uint64_t offset, uint64_t length);

#endif
