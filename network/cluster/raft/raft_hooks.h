/*
 * raft_hooks.h - connects libraft to the node, and guards against the defects in docs/internals/libraft.md.
 *
 * A Raft snapshot here holds only its index and term. It promises that the node's stored image includes that
 * index. So a snapshot is stored only after such an image, whether the node has saved it or fetched it from the leader.
 */
#ifndef WALRUS_RAFT_RAFT_HOOKS_H
#define WALRUS_RAFT_RAFT_HOOKS_H

#include "network/cluster/raft/raft_node.h"

/* Between raft_uv_init() and raft_init(). */
void raft_hooks_install(struct raft_node *node);

/* Continues what was waiting for another thread, and asks for a snapshot when one is due. */
void raft_hooks_work(struct raft_node *node, uint64_t now_ms);

/* True while the node takes no more entries, because applying or snapshots are behind. */
bool raft_hooks_congested(struct raft_node *node);

/* Right after raft_close(). */
void raft_hooks_cancel(struct raft_node *node);

/* After the loop has ended. */
void raft_hooks_finish(struct raft_node *node);

#endif
