/*
 * undo.h - which consumed blocks and unlinked topics are kept for undo, and which go first.
 *
 * Time alone frees no consumed block, because a reader must not make a log expire. An unlinked topic goes after the
 * undo time. Otherwise both go only for room: the disk is low     consumed blocks go while they take more than
 * undo_bytes, and then unlinked topics likewise an append needs it  both go, whatever they take
 *
 * Each kept thing has a time: when the block was found consumed, or when the topic was unlinked. Freeing takes
 * everything up to some time, the horizon, so the oldest goes first across all topics. But an unlinked topic that is
 * larger than undo_bytes goes before the others, or it would push them all out.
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

/* Whether the unlinked topic alone is larger than undo_bytes. Needs the topic's lock or the names lock. */
bool undo_is_too_large_locked(const struct walrus_topic *topic);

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

/* walrus_undo_set_notice() */
void undo_set_notice(struct walrus_log *log, void (*notice)(void));

#endif
