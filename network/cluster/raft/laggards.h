/*
 * laggards.h - the members that catch up from a snapshot of this leader, and the snapshot that they get.
 *
 * While there is one, the leader keeps more of its log (raft_hooks.c) and does not rotate. leader.c releases them.
 * An int result is 0 or one of libraft's errors.
 */
#ifndef WALRUS_RAFT_LAGGARDS_H
#define WALRUS_RAFT_LAGGARDS_H

#include "network/cluster/raft/raft_node.h"

/* This node sends its snapshot to a member, which copies the state and then needs the entries after it. */
void laggards_add(struct raft_node *node, uint64_t id);

/* Whether such a member is still catching up. */
bool laggards_exist(const struct raft_node *node);

/* Keeps a copy of the node's newest snapshot. */
int laggards_keep_snapshot(struct raft_node *node, const struct raft_snapshot *snapshot);

/* In place of libraft's snapshot_get(). Passes that copy to `got` before it returns, or fails without calling it. */
int laggards_get_snapshot(struct raft_node *node, struct raft_io_snapshot_get *request, raft_io_snapshot_get_cb got);

#endif
