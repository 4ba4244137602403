/*
 * partition_hold.h - what a partition keeps for the groups of the other partitions.
 *
 * A group with a cursor in one partition uses the whole topic. A partition in which it has none yet keeps everything.
 * Nothing is stored for this: the cursors say it.
 */
#ifndef WALRUS_STORE_PARTITION_HOLD_H
#define WALRUS_STORE_PARTITION_HOLD_H

#include "store/topic/topic.h"

/* The first entry that must not count as consumed, whatever the topic's own cursors say. Takes the names lock. */
uint64_t partition_hold(struct walrus_topic *topic);

/* The same, also for a topic that has only one block. */
uint64_t partition_hold_of_last_block(struct walrus_topic *topic);

/* The same for a thread that must not wait for the names lock. False if that lock is taken. */
bool partition_hold_try(struct walrus_topic *topic, uint64_t *sequence);

#endif
