/*
 * long_entry.h - reads a part of a long entry without reading all of it each time.
 *
 * A record has one checksum, so the first read must verify the whole entry. That pass notes the running checksum after
 * each piece of a few KiB, and leaves the list in the log's frame cache. Later reads verify only the pieces that they
 * touch. So they also notice damage that is newer than the first pass.
 */
#ifndef WALRUS_STORE_LONG_ENTRY_H
#define WALRUS_STORE_LONG_ENTRY_H

#include "format/record_header.h"
#include "store/block/block.h"

#define LONG_ENTRY_BYTES (64U << 10) /* a shorter payload is not worth a list */

struct long_entry {
    struct frame_cache *cache;
    const struct block *block;
    uint64_t place; /* of the record */
    const struct record_header *header;
    uint8_t *buffer;     /* scratch space */
    size_t buffer_bytes; /* a multiple of LONG_ENTRY_BYTES */
    bool may_wait;       /* otherwise -EAGAIN unless the list and the bytes are in memory */
};

/* Copies `size` bytes from byte `skip` of the payload. 1: done; 0: the entry is damaged; below 0: negated errno. */
int long_entry_read(const struct long_entry *entry, uint64_t skip, uint8_t *out, size_t size);

#endif
