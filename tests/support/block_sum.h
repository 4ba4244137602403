/* block_sum.h - the counters that walrus_topic_info() answers from, against the blocks there are. */
#ifndef WALRUS_TESTS_BLOCK_SUM_H
#define WALRUS_TESTS_BLOCK_SUM_H

#include <stdbool.h>

#include "store/topic/topic.h"

static inline bool block_bytes_add_up(struct walrus_topic *topic)
{
    uint64_t sum = 0;
    uint64_t packed = 0;
    uint64_t plain = 0;
    uint64_t waiting = 0;
    pthread_mutex_lock(&topic->lock);
    for (size_t i = 0; i < topic->blocks.count; i++) {
        const struct block *block = topic->blocks.items[i];
        sum += block->disk_bytes;
        packed += block->pack ? block->disk_bytes : 0;
        plain += block->pack ? block->bytes : 0;
        waiting += block_waits_for_packing(block) ? block->disk_bytes : 0;
    }
    bool same = sum == topic->blocks.bytes && packed == topic->packing.packed_bytes &&
                plain == topic->packing.plain_bytes && waiting == topic->packing.waiting_bytes;
    pthread_mutex_unlock(&topic->lock);
    return same;
}

#endif
