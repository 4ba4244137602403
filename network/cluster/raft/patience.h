/*
 * patience.h - keeps slow nodes from starting one election after another.
 *
 * libraft's clock stands still while the loop does not run, because the node cannot hear its peers then. And a
 * candidate whose votes have come too late waits longer for the next ones. Neither delays the election after a
 * leader's death on nodes that keep up.
 */
#ifndef WALRUS_RAFT_PATIENCE_H
#define WALRUS_RAFT_PATIENCE_H

#include "network/cluster/raft/raft_node.h"

/* Replaces libraft's clock. Call it after raft_start(). */
void patience_begin(struct raft_node *node);

/* For each result of a vote that arrives. */
void patience_note_vote(struct raft_node *node, const struct raft_request_vote_result *result);

/* Called in every turn of the loop. */
void patience_work(struct raft_node *node, bool has_leader);

#endif
