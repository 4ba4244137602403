/*
 * steward.h - the thread that runs one replica of this node, by the decisions of steward_step.h.
 *
 * A steward founds or joins its shard when the layout wants it here, and attaches it to the router and the gateway.
 * When the layout wants it elsewhere, the steward waits until all wanted nodes vote, and then asks to be removed. It
 * deletes the files only after the shard's own Raft group has removed the node.
 */
#ifndef WALRUS_STEWARD_STEWARD_H
#define WALRUS_STEWARD_STEWARD_H

#include "network/cluster/shards/node_state.h"

/* Makes node->stewards[id]. It is NULL without memory. */
enum walrus_code steward_create(struct cluster_node *node, uint64_t id, struct walrus_error *error);

/* Opens the first shard of a node that is not marked, and serves it at once. */
enum walrus_code steward_open_first(struct steward *steward, struct walrus_error *error);

/* Opens the replica as the only member of a new Raft group, for --recover. */
enum walrus_code steward_recover(struct steward *steward, struct walrus_error *error);

/* Starts its thread, unless that is running. */
enum walrus_code steward_start(struct steward *steward, struct walrus_error *error);

/* After `stopping` was set. Closes the replica. NULL is allowed. */
enum walrus_code steward_free(struct steward *steward, struct walrus_error *error);

#endif
