/*
 * undo.h - which consumed blocks and unlinked topics are kept for undo, and which go first.
 *
 * Each kept thing has a time: when the block was found consumed, or when the topic was unlinked. Freeing always takes
 * everything up to some time, the horizon, so the oldest goes first across all topics.
 *
 * A block's time is not stored. After a restart it is the time of the topic's newest checkpoint, which is never too
 * early.
 */
#ifndef WALRUS_STORE_UNDO_H
#define WALRUS_STORE_UNDO_H

#include <stddef.h>
#include <stdint.h>

#include "store/state/log_state.h"

/* With this much free space above free_bytes_min, the disk is far from full. */
#define UNDO_HEADROOM_BYTES ((uint64_t)64 << 20)

/* Whether the topic keeps its consumed blocks. Needs the topic's lock. */
bool undo_applies_locked(const struct walrus_topic *topic);

/* Marks exactly the first `count` blocks as kept. Newly marked blocks get `now_ns`. Needs the topic's lock. */
void undo_mark_locked(struct walrus_topic *topic, size_t count, uint64_t now_ns);

/* The number of marked blocks that go now. Needs the topic's lock. */
size_t undo_expired_locked(const struct walrus_topic *topic, uint64_t horizon_ns);

/*
 * Whether the user is making room on a full disk, so that deleting or consuming must give space back. That holds
 * from the moment when the disk has no room for a block, until it has plenty or a minute has passed. Never for a
 * replica, whose leader decides.
 */
bool undo_disk_is_tight(struct walrus_log *log);

/* The horizon that the time limit alone gives. */
uint64_t undo_horizon_by_time(const struct walrus_log *log, uint64_t now_ns);

/* When something that has been kept since `since_ns` expires. */
uint64_t undo_expiry_ns(const struct walrus_log *log, uint64_t since_ns);

/* The earliest horizon that frees `bytes`, or else everything. 0 if nothing is kept or memory is short. */
uint64_t undo_horizon_by_bytes(struct walrus_log *log, uint64_t bytes);

/* The horizon that brings the number of unlinked topics below its limit, or 0. It does not apply to consumed blocks. */
uint64_t undo_horizon_by_count(struct walrus_log *log);

/* How much must go so that the byte limit holds and `wanted_bytes` are free. Adds a margin, so that this is rare. */
uint64_t undo_excess_bytes(const struct walrus_log *log, uint64_t wanted_bytes);

/* A replica keeps even an unlinked topic above the byte limit. It must go first, or all older data would. */
bool undo_is_too_large_locked(const struct walrus_topic *topic);

/* The horizon that frees undo_excess_bytes() once those topics are gone. */
uint64_t undo_horizon_of_the_rest(struct walrus_log *log, uint64_t wanted_bytes);

#endif
