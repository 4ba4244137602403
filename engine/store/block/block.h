/* block.h - a block of a topic, in memory. */
#ifndef WALRUS_STORE_BLOCK_H
#define WALRUS_STORE_BLOCK_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "format/block_header.h"
#include "store/files/segment_set.h"

struct frame_cache;
struct pack_view;

/*
 * One block. What is not atomic is fixed when it is made.
 *
 * The topic's list holds a reference, and so does whoever reads: a block that leaves the list (superseded, retained no
 * more) is cleared on disk once the last reader has given it back, so that nobody ever reads zeros for entries.
 */
struct block {
    struct segment *segment;
    uint64_t segment_offset;
    uint64_t bytes;         /* of the plain block, in which places count */
    uint64_t disk_bytes;    /* the same, unless it is a pack */
    struct pack_view *pack; /* NULL: the block is plain */
    uint64_t index;
    uint64_t previous_index; /* of the block it follows; its own if there is none */
    uint64_t first_sequence;
    uint64_t first_offset;
    uint64_t created_ns;     /* at or before the time of its first entry, at or after that of any entry before */
    uint64_t newest_ns;      /* topic's lock: time of its newest entry, once somebody wanted to know; else 0 */
    uint64_t consumed_ns;    /* topic's lock: since when only undo keeps it (retain/undo.h); else 0 */
    uint64_t leaving_bytes;  /* its part of log_undo.leaving_bytes */
    uint64_t freed_ns;       /* topic's lock: when it began to linger, by the monotonic clock (topic/linger.h) */
    uint32_t first_place;    /* of the first record, from the start of the block */
    uint32_t seed;           /* of the record headers' checksums */
    uint64_t prewritten_end; /* append_lock: zeros were written up to here, for appends to overwrite */
    _Atomic uint32_t references;
    _Atomic uint64_t end_place; /* no visible record ends behind this place */
    _Atomic bool closed;        /* takes no more entries, though it may have room: it is to grow old (retention.h) */
    bool stays_plain;           /* topic's lock: the packer has found it damaged, or that it does not shrink */
    bool has_failed;            /* topic's lock: the packer could not read or encode it; the next open tries again */
    bool is_twin;               /* it has left the topic for a twin, or lost against one; no entry goes with it */
    struct block *next_gone;    /* of those that have left the topic */
};

/* A pack with these fields. free() frees its view too. NULL when out of memory. */
struct block *block_create_pack(const struct block *fields, struct frame_cache *cache, uint64_t log_id);

/* The file that has the block's records, at segment_offset plus their places. */
struct io_file *block_file(const struct block *block);

/* The offset in the segment file to name in a message about a place. In a pack, no one byte belongs to a record. */
static inline uint64_t block_disk_offset(const struct block *block, uint64_t place)
{
    return block->segment_offset + (block->pack ? 0 : place);
}

/* Needs the topic's lock. No pack is smaller than one page. */
static inline bool block_waits_for_packing(const struct block *block)
{
    return !block->pack && !block->stays_plain && !block->has_failed && block->disk_bytes > BLOCK_ALIGNMENT;
}

#endif
