/*
 * laggards.h - the members that catch up from a snapshot of this leader.
 *
 * While there is one, the leader keeps more of its log (raft_hooks.c) and does not rotate. leader.c releases them.
 */
#ifndef WALRUS_RAFT_LAGGARDS_H
#define WALRUS_RAFT_LAGGARDS_H

#include "service/cluster/raft/raft_node.h"

/* This node sends its snapshot to a member, which copies the state and then needs the entries after it. */
void laggards_add(struct raft_node *node, uint64_t id);

/* Whether such a member is still catching up. */
bool laggards_exist(const struct raft_node *node);

#endif
