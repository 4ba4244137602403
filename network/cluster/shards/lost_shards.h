/* lost_shards.h - decides that no copy of a shard is left, so that it can be restored or begin again empty. */
#ifndef WALRUS_SHARDS_LOST_SHARDS_H
#define WALRUS_SHARDS_LOST_SHARDS_H

#include "network/cluster/shards/node_state.h"

/*
 * The operator has declared the copies of the node `lost` gone; it is no member. Shards that have no other copy become
 * missing, and `is_missing` marks them. WALRUS_E_NOT_FOUND if the layout does not mention the node.
 */
enum walrus_code lost_shards_forget_node(struct cluster_node *node, uint64_t lost, bool is_missing[SHARDS_MAX + 1],
                                         struct walrus_error *error);

/* Marks the shard as missing, if it is not yet. WALRUS_E_BUSY, with the node, while one may have a copy. */
enum walrus_code lost_shards_mark_missing(struct cluster_node *node, uint64_t shard, struct walrus_error *error);

/* Has this node found a shard without any copy anew, on an empty log. */
enum walrus_code lost_shards_abandon(struct cluster_node *node, uint64_t shard, struct walrus_error *error);

#endif
