/*
 * block_map.h - where a block's records are in its segment file, and what is wrong with a pack around its records.
 *
 * A place counts in the plain block. In a pack no one byte belongs to a record, so a place maps to whole frames.
 */
#ifndef WALRUS_STORE_BLOCK_MAP_H
#define WALRUS_STORE_BLOCK_MAP_H

#include "format/pack_index.h"
#include "store/log/recovery.h"

struct block_map {
    const struct found_block *block;
    /* The rest is only for a pack. */
    struct block_header header;
    uint8_t header_bytes[BLOCK_HEADER_MAX]; /* a valid copy */
    uint8_t *index;                         /* a valid copy; NULL: there is none */
    struct pack_frame *frames;              /* valid if `index` is set */
    bool is_index_valid[2];                 /* the first one, and the trailer's */
};

struct file_extent {
    uint64_t offset;
    uint64_t bytes;
};

/* Returns 0 or a negated errno: -EAGAIN if a log in use has freed the pack. Call block_map_free() in either case. */
int block_map_load(struct block_map *map, const struct found_block *block, uint64_t log_id);
void block_map_free(struct block_map *map);

/* The part of the segment file that holds `bytes` of the plain block from `place`. */
struct file_extent block_map_extent(const struct block_map *map, uint64_t place, uint64_t bytes);

enum pack_fault_kind {
    PACK_FAULT_HEADER,
    PACK_FAULT_INDEX,
    PACK_FAULT_BIT, /* of a frame */
    PACK_FAULT_INDEX_COPY,
    PACK_FAULT_HEADER_COPY, /* or the footer */
};

struct pack_fault {
    enum pack_fault_kind kind;
    struct file_extent extent;
    const uint8_t *right_bytes; /* what belongs there; NULL: no copy has it */
};

/*
 * Calls `visit` for each fault of a pack, in the order of the bytes. A bad frame is not among them, because the walk of
 * the records reports it with its entries. Returns 0 or a negated errno.
 */
int block_map_find_faults(const struct block_map *map, struct frame_cache *cache,
                          void (*visit)(const struct pack_fault *fault, void *context), void *context);

/* Whether all of a pack's entries were trimmed. A crash may have left any part of it freed. */
static inline bool pack_is_spent(const struct found_node *node, const struct found_block *block)
{
    return block->is_pack && block->end_sequence <= node->begin.sequence;
}

#endif
