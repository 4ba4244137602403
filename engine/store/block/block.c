#include "store/block/block.h"

#include <stdlib.h>

#include "store/block/pack_view.h"

struct block *block_create_pack(const struct block *fields, struct frame_cache *cache, uint64_t log_id)
{
    struct {
        struct block block;
        struct pack_view view;
    } *made = malloc(sizeof(*made));
    if (!made)
        return NULL;
    const struct pack_place place = {.file = fields->segment->file,
                                     .log_id = log_id,
                                     .segment_id = fields->segment->id,
                                     .segment_offset = fields->segment_offset,
                                     .disk_bytes = fields->disk_bytes,
                                     .plain_bytes = fields->bytes,
                                     .seed = fields->seed};
    pack_view_init(&made->view, cache, &place);
    made->block = *fields;
    made->block.pack = &made->view;
    return &made->block;
}

struct io_file *block_file(const struct block *block)
{
    return block->pack ? &block->pack->file : block->segment->file;
}
