#include "store/log/block_spans.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "format/block_header.h"

static int add_span(struct block_spans *spans, uint64_t offset, uint64_t end)
{
    if (!ARRAY_RESERVE(&spans->items, &spans->capacity, spans->count + 1))
        return -ENOMEM;
    if (spans->count > 0)
        spans->items[spans->count - 1].end = min_u64(spans->items[spans->count - 1].end, offset);
    spans->items[spans->count++] = (struct block_span){offset, end};
    return 0;
}

/* An earlier replay, or this one, may have written the journal's ranges into a freed block. Changes `page`. */
static bool has_other_bytes(uint8_t *page, uint64_t offset, const struct journal_contents *journal, uint64_t segment_id)
{
    if (bytes_are_zero(page, BLOCK_ALIGNMENT))
        return false;
    for (size_t i = 0; i < journal->range_count; i++) {
        const struct kept_range *range = &journal->ranges[i];
        uint64_t from = max_u64(range->offset, offset);
        uint64_t end = min_u64(range->offset + range->length, offset + BLOCK_ALIGNMENT);
        if (range->segment_id == segment_id && from < end)
            memset(page + (from - offset), 0, end - from);
    }
    return !bytes_are_zero(page, BLOCK_ALIGNMENT);
}

/* Moves *at past the block that begins there, or else past the page. */
static int step(struct block_spans *spans, struct io_file *file, const struct journal_contents *journal,
                uint64_t segment_id, uint64_t *at)
{
    uint8_t page[BLOCK_ALIGNMENT];
    struct block_header header;
    uint64_t offset = *at;
    int rc = io_read_padded(file, page, sizeof(page), offset);

    if (rc < 0)
        return rc;
    if (block_header_decode(page, BLOCK_HEADER_MAX, &header) && header.log_id == journal->log_id &&
        header.segment_id == segment_id && header.segment_offset == offset) {
        *at += header.block_bytes;
        return add_span(spans, offset, *at);
    }
    *at += BLOCK_ALIGNMENT;
    uint64_t gap_offset = spans->count > 0 ? spans->items[spans->count - 1].end : SEGMENT_FIRST_BLOCK;
    if (gap_offset != UINT64_MAX && has_other_bytes(page, offset, journal, segment_id))
        return add_span(spans, gap_offset, UINT64_MAX);
    return 0;
}

int block_spans_load(struct block_spans *spans, struct io_file *file, const struct journal_contents *journal,
                     uint64_t segment_id)
{
    uint64_t at = SEGMENT_FIRST_BLOCK;
    uint64_t size = 0;
    int rc = file->ops->size(file, &size);

    while (rc == 0 && at < size) {
        uint64_t data = 0;

        rc = file->ops->next_data(file, at, &data);
        if (rc < 0)
            break;
        at = data / BLOCK_ALIGNMENT * BLOCK_ALIGNMENT;
        rc = step(spans, file, journal, segment_id, &at);
    }
    if (rc < 0 && rc != -ENXIO)
        return rc;
    spans->is_loaded = true;
    return 0;
}

static int compare_with_span(const void *key, const void *item)
{
    const uint64_t *offset = key;
    const struct block_span *span = item;

    return (*offset >= span->end) - (*offset < span->offset);
}

bool block_spans_contain(const struct block_spans *spans, uint64_t offset)
{
    return spans->count > 0 &&
           bsearch(&offset, spans->items, spans->count, sizeof(*spans->items), compare_with_span) != NULL;
}
