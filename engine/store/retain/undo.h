/*
 * undo.h - which consumed blocks and unlinked topics are kept for undo, and which go first.
 *
 * Time alone frees no consumed block. An unlinked topic goes after the undo time, unless it is *awaited*: a group has
 * not finished it, and either it was rotated or the group is a copy's. Otherwise both go only for room, which is when
 * an append needs it, or while the disk is low and one of the two kinds takes more than undo_bytes.
 *
 * For room, consumed blocks go first, then unlinked topics, and awaited ones last. Each kept thing has a rank: when the
 * block was found consumed, or when the topic was unlinked. Freeing takes everything of a kind up to some rank, the
 * horizon, so the oldest goes first across all topics. But an unlinked topic that is larger than undo_bytes and not
 * awaited goes before the others, or it would push them all out.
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

/* The horizon of unlinked topics that the time limit alone gives. */
uint64_t undo_horizon_by_time(const struct walrus_log *log, uint64_t now_ns);

/* When a topic that was unlinked at `since_ns` expires. */
uint64_t undo_expiry_ns(const struct walrus_log *log, uint64_t since_ns);

/* When to check whether an unlinked topic has expired. UINT64_MAX for any other topic. Needs the topic's lock. */
uint64_t undo_next_look_ns_locked(const struct walrus_topic *topic);

/* Whether the topic is unlinked and goes at this horizon. A horizon of UINT64_MAX takes all. Takes the topic's lock. */
bool undo_is_due(struct walrus_topic *topic, uint64_t horizon_ns, bool takes_too_large);

/* Whether a low disk could free something, so that somebody must watch the free space. */
bool undo_depends_on_disk(const struct walrus_log *log);

/* Whether a topic of `bytes` would stay after its unlink. A replica keeps all, and leaves the choice to its leader. */
bool undo_has_room_for(struct walrus_log *log, uint64_t bytes);

/* What goes now, apart from unlinked topics whose time is over. A horizon of 0 frees nothing. */
struct undo_plan {
    uint64_t consumed_ns;
    uint64_t unlinked_ns;
    bool takes_too_large;
};

/* `needed_bytes` is what appends lack. A plan may free only a part, so ask again after it is carried out. */
struct undo_plan undo_plan(struct walrus_log *log, uint64_t needed_bytes);

#endif
