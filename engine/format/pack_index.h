/*
 * pack_index.h - the parts of a pack around its frames. docs/internals/format-pack.md, "Layout".
 *
 *   header, index, frames, zeros, copy of the index, copy of the header, footer
 *
 * The last three are the trailer.
 */
#ifndef WALRUS_FORMAT_PACK_INDEX_H
#define WALRUS_FORMAT_PACK_INDEX_H

#include "format/block_header.h"
#include "format/pack_frame.h"

#define PACK_ITEM_BYTES 32U
#define PACK_FOOTER_BYTES 8U

static inline uint32_t pack_index_bytes(uint32_t frame_count)
{
    return frame_count * PACK_ITEM_BYTES + 8;
}

static inline uint32_t pack_trailer_bytes(uint32_t header_bytes, uint32_t frame_count)
{
    return pack_index_bytes(frame_count) + header_bytes + PACK_FOOTER_BYTES;
}

/* Writes pack_index_bytes(). */
void pack_index_encode(const struct block_header *pack, const struct pack_frame *frames, uint8_t *bytes);

/* Fills pack->pack.frame_count frames. False unless the checksum holds and the frames fit the pack and the block. */
bool pack_index_decode(const struct block_header *pack, const uint8_t *bytes, struct pack_frame *frames);

/* Writes pack_trailer_bytes(). */
void pack_trailer_encode(const struct block_header *pack, const struct pack_frame *frames, uint8_t *bytes);

/* Finds the copy of the header in what may be the last page of a pack. The caller checks the place that it names. */
bool pack_trailer_decode(const uint8_t page[BLOCK_ALIGNMENT], struct block_header *pack);

#endif
