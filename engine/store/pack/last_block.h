/*
 * last_block.h - when a topic's last block is sealed and packed although it still has room.
 *
 * Sealing frees that room. But every pack is rounded up to whole pages, so a topic that is sealed again and again takes
 * more space than its text. A last block is therefore due
 *
 *   - when the topic has been idle for six delays, and for twice as long as its last two blocks were being filled;
 *   - sooner, if the block has enough for a good pack, or if the topic has hardly any small blocks yet;
 *   - by its age, if it was made for a busy topic that has since become quiet.
 *
 * With a delay of 0 it is due at once, because callers wait for that. The rules use only what the log stores, so they
 * hold for a log that is opened for each append.
 */
#ifndef WALRUS_STORE_LAST_BLOCK_H
#define WALRUS_STORE_LAST_BLOCK_H

#include "store/state/topic_state.h"

/* Returns 0 if the block is due whatever the time. Needs the lock of a topic that has a block. */
uint64_t last_block_due_ns_locked(const struct walrus_topic *topic, uint64_t delay_ns);

#endif
