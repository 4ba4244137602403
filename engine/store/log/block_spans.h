/*
 * block_spans.h - where a segment file has blocks, judged by its bytes alone.
 *
 * A block's header is durable before the journal takes any of its records, and a block is freed as a whole. So a range
 * of the journal that lies in no span is of a freed block. A hole proves nothing: reserved space looks like one too.
 * Nor does a missing header, because damage may have zeroed it, and the clean mark may still list the block.
 */
#ifndef WALRUS_STORE_BLOCK_SPANS_H
#define WALRUS_STORE_BLOCK_SPANS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "io/io.h"
#include "store/log/journal_contents.h"

struct block_span {
    uint64_t offset;
    uint64_t end;
};

/* Zero-initialise. The caller frees `items`. */
struct block_spans {
    struct block_span *items; /* from front to back */
    size_t count;
    size_t capacity;
    bool is_loaded;
};

/*
 * Any bytes between two blocks that the journal cannot have written make the whole gap a span. Returns 0 or a negated
 * errno.
 */
int block_spans_load(struct block_spans *spans, struct io_file *file, const struct journal_contents *journal,
                     uint64_t segment_id);

bool block_spans_contain(const struct block_spans *spans, uint64_t offset);

#endif
