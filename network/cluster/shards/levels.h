/* levels.h - keeps the directory and the shards at one level. The directory's is the cluster's. */
#ifndef WALRUS_SHARDS_LEVELS_H
#define WALRUS_SHARDS_LEVELS_H

#include "network/cluster/shards/node_state.h"

/* For a shard's leader: raises the shard to the directory's level, or the directory to the shard's. */
enum walrus_code levels_align(struct replica *directory, struct replica *replica, struct walrus_error *error);

/* Raises the directory, and waits for the shards that have a leader. The reply names those that are still behind. */
enum walrus_code levels_upgrade(struct cluster_node *node, struct buffer *reply, struct walrus_error *error);

#endif
