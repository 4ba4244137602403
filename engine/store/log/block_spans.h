/*
 * block_spans.h - where a segment file has blocks, judged by their headers alone.
 *
 * A block's header is durable before the journal takes any of its records, and a block is freed as a whole. So a range
 * of the journal that lies in no span is of a freed block. A hole proves nothing: reserved space looks like one too.
 */
#ifndef WALRUS_STORE_BLOCK_SPANS_H
#define WALRUS_STORE_BLOCK_SPANS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "io/io.h"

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

/* A block with a damaged header reaches to the next header. Returns 0 or a negated errno. */
int block_spans_load(struct block_spans *spans, struct io_file *file, uint64_t log_id, uint64_t segment_id);

bool block_spans_contain(const struct block_spans *spans, uint64_t offset);

#endif
