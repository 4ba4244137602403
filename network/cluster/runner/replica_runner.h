/*
 * replica_runner.h - the thread that runs one replica of this node, by the decisions of runner_step.h.
 *
 * A runner founds or joins its shard when the layout wants it here, and attaches it to the router and the gateway.
 * When the layout wants it elsewhere, the runner waits until all wanted nodes vote, and then asks to be removed. It
 * deletes the files only after the shard's own Raft group has removed the node.
 */
#ifndef WALRUS_RUNNER_REPLICA_RUNNER_H
#define WALRUS_RUNNER_REPLICA_RUNNER_H

#include "network/cluster/shards/node_state.h"

/* Makes node->runners[id]. It is NULL without memory. */
enum walrus_code runner_create(struct cluster_node *node, uint64_t id, struct walrus_error *error);

/* Opens the first shard of a node that is not marked, and serves it at once. */
enum walrus_code runner_open_first(struct replica_runner *runner, struct walrus_error *error);

/* Opens the replica as the only member of a new Raft group, for --recover. */
enum walrus_code runner_recover(struct replica_runner *runner, struct walrus_error *error);

/* Starts its thread, unless that is running. */
enum walrus_code runner_start(struct replica_runner *runner, struct walrus_error *error);

/* After `stopping` was set. Closes the replica. NULL is allowed. */
enum walrus_code runner_free(struct replica_runner *runner, struct walrus_error *error);

#endif
