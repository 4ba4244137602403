/* manifest.h - the description of a log at one point. docs/internals/format-point.md has the layout. */
#ifndef WALRUS_FORMAT_MANIFEST_H
#define WALRUS_FORMAT_MANIFEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "format/file_header.h"

#define MANIFEST_FILES_MAX 8U
#define MANIFEST_NAME_BYTES 24U
#define MANIFEST_POINT_ID_AT 24U /* the offset of point_id in the encoding */

struct manifest_segment {
    uint64_t id;
    uint64_t size;
    uint8_t header[FILE_HEADER_BYTES];
};

/* The part of one block that counts. */
struct manifest_range {
    uint64_t segment;
    uint64_t offset;
    uint64_t length;
    uint64_t block;     /* tells this block from any other at the same place; never 0 */
    uint64_t successor; /* the topic's next block, by its identity as a plain block; 0: there is none yet */
};

struct manifest_topic {
    uint64_t id;
    uint64_t next_sequence;
};

struct manifest_file {
    char name[MANIFEST_NAME_BYTES];
    const uint8_t *bytes; /* not owned */
    uint64_t size;
};

/* Segments and topics are sorted by id, ranges by segment and offset. The manifest owns the three arrays. */
struct manifest {
    uint64_t log_id;
    uint64_t point_id;
    uint64_t next_id; /* no topic of the log has ever had this id or a higher one */
    struct manifest_segment *segments;
    size_t segment_count;
    struct manifest_range *ranges;
    size_t range_count;
    struct manifest_topic *topics;
    size_t topic_count;
    struct manifest_file files[MANIFEST_FILES_MAX];
    size_t file_count;
};

/* manifest_range.block. The seed comes from the block's random salt. */
static inline uint64_t manifest_block_identity(uint64_t created_ns, uint32_t seed)
{
    return (created_ns << 32 | seed) | (uint64_t)1 << 63;
}

/*
 * The same for a pack. After a rollback, a log can pack a block again at the same place, with another size. A copy must
 * not take one of these packs for the beginning of the other.
 */
static inline uint64_t manifest_pack_identity(uint64_t created_ns, uint32_t seed, uint64_t pack_bytes)
{
    return manifest_block_identity(created_ns, seed ^ (uint32_t)pack_bytes);
}

/* Whether the segment has a valid file header of this log. */
bool manifest_header_is_valid(const struct manifest_segment *segment, uint64_t log_id);

void manifest_make_header(struct manifest_segment *segment, uint64_t log_id, bool holds_packs, uint64_t now_ns);

/* Sorts the arrays and returns the encoding in memory from malloc(), or NULL. */
uint8_t *manifest_encode(struct manifest *manifest, size_t *size);

/*
 * Decodes untrusted bytes, into which the files then point. Returns 0, -EBADMSG, -ENOTSUP (a newer version) or -ENOMEM.
 * Call manifest_free() in any case.
 */
int manifest_decode(const uint8_t *bytes, size_t size, struct manifest *manifest);
void manifest_free(struct manifest *manifest);

/* NULL if the manifest has no such segment. */
const struct manifest_segment *manifest_find_segment(const struct manifest *manifest, uint64_t id);

/* The ranges of one segment. */
const struct manifest_range *manifest_ranges_of(const struct manifest *manifest, uint64_t segment, size_t *count);

/* NULL if the manifest has no such topic. */
const struct manifest_topic *manifest_find_topic(const struct manifest *manifest, uint64_t id);

#endif
