/* raft_start.h - checks libraft's files, and starts libraft on them. */
#ifndef WALRUS_RAFT_RAFT_START_H
#define WALRUS_RAFT_RAFT_START_H

#include "network/cluster/raft/raft_node.h"

/* Before the loop runs. Sets node->has_io and node->has_raft for what must be closed, also on failure. */
enum walrus_code raft_node_start(struct raft_node *node, struct walrus_error *error);

#endif
