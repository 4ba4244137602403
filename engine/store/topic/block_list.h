/* block_list.h - a topic's list of blocks: room in it, its sums, and giving blocks back. */
#ifndef WALRUS_STORE_BLOCK_LIST_H
#define WALRUS_STORE_BLOCK_LIST_H

#include "store/state/topic_state.h"

/* Gives back what topic_find_block() handed out. The last one hands a block that has left the topic to the janitor. */
void topic_block_release(struct walrus_topic *topic, struct block *block);
/* The same for each block of a list that next_gone links. */
void topic_blocks_release(struct walrus_topic *topic, struct block *list);

/* Makes room for so many more blocks in a list. False when out of memory. */
bool topic_blocks_reserve(struct topic_blocks *blocks, size_t more);

/* The place in the list of the first block whose index is at least `index`. */
size_t topic_blocks_from_index(const struct topic_blocks *blocks, uint64_t index);

/* A block has come into the topic's list, or is leaving it. Needs the topic's lock. */
void topic_count_block_locked(struct walrus_topic *topic, const struct block *block, bool came);

/* Puts a pack in the place of its plain block. False if that has left the list, or the topic is deleted or unlinked. */
bool topic_replace_block(struct walrus_topic *topic, struct block *plain, struct block *pack);

/* The block is not to be packed. Unless that is for good, the next open tries again. */
void topic_leave_plain(struct walrus_topic *topic, struct block *block, bool for_good);

/* Sets topic->deleted. The log's sum of waiting bytes leaves such topics out, because they are not packed. */
void topic_set_deleted(struct walrus_topic *topic, bool is_deleted);

#endif
