/*
 * pack_builder.h - makes a pack from a plain block: first it encodes, then it writes. It takes no lock, and one thread
 * at a time may use it.
 *
 * A pack gets the block's entries up to an end sequence, and the marks among and after them. What follows never
 * counted.
 */
#ifndef WALRUS_STORE_PACK_BUILDER_H
#define WALRUS_STORE_PACK_BUILDER_H

#include <stdatomic.h>

#include "format/block_header.h"
#include "io/io.h"

#define PACK_LEVEL 6
#define PACK_LEVEL_FAST 1

struct pack_builder;

/* One frame. A large entry counts in the frame where it begins, but its bytes are spread over its frames. */
struct pack_progress {
    uint32_t plain_bytes;
    uint32_t entry_count;
    uint64_t stream_bytes;
};

/* A plain block. The file must stay as it is until the pack is written. */
struct pack_source {
    struct io_file *file;
    uint64_t segment_offset;
    uint32_t seed;
    uint64_t end_sequence;
    uint64_t used_bytes; /* its records end at this place, or before */
    int level;
    bool stores_steps;             /* the log has FORMAT_LOGGED_TIMES */
    const _Atomic unsigned *stops; /* NULL, or a count: while it is not 0, encoding ends with -ECANCELED */
    /* NULL, or what pack_builder_encode() calls after each frame */
    void (*after_frame)(void *context, const struct pack_progress *frame);
    void *context;
};

enum pack_outcome {
    PACK_READY = 1,
    PACK_SAVES_LITTLE, /* less than an eighth of the block */
    PACK_UNSOUND,      /* the block is damaged, or has no entry */
};

/* NULL when out of memory. */
struct pack_builder *pack_builder_create(void);
void pack_builder_destroy(struct pack_builder *builder);

/* Verifies every record, and decodes each frame again to compare it. Returns an outcome or a negated errno. */
int pack_builder_encode(struct pack_builder *builder, const struct pack_source *source);

/* After PACK_READY. block_bytes is the space that the pack needs. Its place is set by pack_builder_write(). */
const struct block_header *pack_builder_header(const struct pack_builder *builder);

/* After any other result: the first entry that was not verified, or 0 if that is the block's first one. */
uint64_t pack_builder_sound_end(const struct pack_builder *builder);

/* After PACK_READY: writes all but the header, into space that is zero. Returns 0 or a negated errno. */
int pack_builder_write(struct pack_builder *builder, struct io_file *file, uint64_t segment_id,
                       uint64_t segment_offset);

#endif
