/*
 * block_size.h - how large a topic's next block should be.
 *
 * Blocks grow fourfold, so a busy topic soon has large ones. But a last block is fully reserved and never compressed,
 * while a small block makes a poor pack. So in a compressed log, a block gets what the topic writes in a minute, and at
 * least the topic's quiet size. That size grows with the topic, which keeps the number of blocks low.
 */
#ifndef WALRUS_STORE_BLOCK_SIZE_H
#define WALRUS_STORE_BLOCK_SIZE_H

#include "store/state/topic_state.h"

/* Needs the topic's lock. */
uint64_t block_size_quiet_locked(const struct walrus_topic *topic);

/*
 * The size of the block that follows `last`, before any limit. `is_full` is false if `last` was closed while it still
 * had room. Needs append_lock and the topic's lock.
 */
uint64_t block_size_after_locked(const struct walrus_topic *topic, const struct block *last, bool is_full);

#endif
