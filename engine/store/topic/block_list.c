#include "store/topic/block_list.h"

#include <stdlib.h>

#include "base/array.h"
#include "store/state/log_state.h"

void topic_block_release(struct walrus_topic *topic, struct block *block)
{
    if (atomic_fetch_sub(&block->references, 1) == 1)
        janitor_take_block(&topic->log->janitor, block);
}

void topic_blocks_release(struct walrus_topic *topic, struct block *list)
{
    while (list) {
        struct block *block = list;
        list = block->next_gone;
        topic_block_release(topic, block);
    }
}

bool topic_blocks_reserve(struct topic_blocks *blocks, size_t more)
{
    return ARRAY_RESERVE(&blocks->items, &blocks->capacity, blocks->count + more);
}
