/*
 * cut_extents.h - gets back the space of blocks that a rollback has shortened on btrfs.
 *
 * btrfs frees an extent only as a whole. Writing the remaining bytes again moves them to a smaller extent. The old one
 * stays valid until the new one is durable, so a crash loses nothing.
 */
#ifndef WALRUS_STORE_CUT_EXTENTS_H
#define WALRUS_STORE_CUT_EXTENTS_H

#include "format/manifest.h"
#include "io/io.h"

/* The ranges that are worth moving, in the order of the manifest. The caller frees `ranges`. */
struct cut_extents {
    struct manifest_range *ranges;
    size_t count;
    size_t capacity;
};

/* `cut_bytes` is the space that the file has lost between this range and the next. */
void cut_extents_note(struct cut_extents *cuts, const struct manifest_range *range, uint64_t cut_bytes);

/* Moves as many as the disk has ample room for. Returns 0, or the negated errno of a sync that met a disk error. */
int cut_extents_move(const struct cut_extents *cuts, struct io *io);

#endif
