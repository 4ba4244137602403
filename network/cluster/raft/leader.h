/* leader.h - what the loop does while this node leads: it proposes chunks, changes members and hands over. */
#ifndef WALRUS_RAFT_LEADER_H
#define WALRUS_RAFT_LEADER_H

#include "network/cluster/raft/raft_node.h"

/* A slow applier must not stop all writes. */

/* Called in every turn of the loop, on any node. Returns in how many ms it needs the next turn, or UINT64_MAX. */
uint64_t leader_work(struct raft_node *node, uint64_t now_ms);

/* Whether the next chunk ends a stall or a time without a leader, and may say so. This node has applied `level`. */
bool leader_ends_outage(const struct leadership *leadership, uint64_t now_ms);

/* How long this node has led without hearing from a member. */
uint64_t leader_silence_ms(const struct raft_node *node, uint64_t id);

/* The leader of the current term, or 0 if this node knows of none. */
uint64_t leader_of_term(struct raft_node *node);

#endif
