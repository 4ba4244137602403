/*
 * filled_holes.h - frees the holes of segment files again after a copy has filled them with zeros, as tar does.
 *
 * Recovery notes the space between the blocks that it finds. That space is read only if a file takes more of the disk
 * than its blocks explain. Only pages of zeros are punched, so no byte changes: the clean mark stays true, a crash
 * needs no care, and a repair still finds whatever is left of a lost block.
 */
#ifndef WALRUS_STORE_FILLED_HOLES_H
#define WALRUS_STORE_FILLED_HOLES_H

#include "store/files/segment_set.h"

/* For recovery, which finds the blocks of a file from front to back. */
void filled_holes_note_block(struct segment *segment, uint64_t segment_offset, uint64_t bytes);

/* For recovery, once it has found all blocks. */
bool filled_holes_has_no_block_at(const struct segment *segment, uint64_t offset);

/* Call it once, after recovery and before any other thread may change the log. The next open repeats what fails. */
void filled_holes_free(struct segment_set *set);

#endif
