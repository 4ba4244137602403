/* raft_load.h - loads the Raft log for libraft's start, with the guards of docs/internals/libraft.md. */
#ifndef WALRUS_RAFT_RAFT_LOAD_H
#define WALRUS_RAFT_RAFT_LOAD_H

#include "network/cluster/raft/raft_node.h"

/* As load() of struct raft_io. It also gives the node the members and the snapshot of that log. */
int raft_load(struct raft_node *node, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot,
              raft_index *start_index, struct raft_entry *entries[], size_t *count);

#endif
