/*
 * pack_reader.h - reads and checks a pack from its file.
 *
 * A log's frame cache may show what the disk no longer has, and a donor's pack may have the same place as one of ours.
 * So each pack is read through a cache of its own.
 */
#ifndef WALRUS_STORE_PACK_READER_H
#define WALRUS_STORE_PACK_READER_H

#include "store/block/pack_view.h"

/* Zero it to begin. */
struct pack_reader {
    struct frame_cache cache;
    struct pack_view view;
    bool is_open;
};

/* Closes the previous pack, and returns the plain block as a file. Scan windows must forget what they hold. */
struct io_file *pack_reader_open(struct pack_reader *reader, const struct pack_place *place);
void pack_reader_close(struct pack_reader *reader);

enum pack_state {
    PACK_INTACT,
    PACK_HAS_BAD_FRAME, /* that is damage only if the frame's entries still count, which a walk finds out */
    PACK_FLAWED,        /* a copy of the header or of the index is wrong, a frame has a wrong bit, or a read failed */
};

/* Checks all of the pack that begins at `offset` with this valid header. */
enum pack_state pack_check(struct io_file *file, uint64_t offset, const struct block_header *header);

/* Whether a valid header of a block or a pack stands at `offset`. */
bool pack_read_header(struct io_file *file, uint64_t offset, struct block_header *header);

#endif
