/* admin.h - the status of a cluster, and changes of its members and its leader. */
#ifndef WALRUS_CLUSTER_ADMIN_H
#define WALRUS_CLUSTER_ADMIN_H

#include "service/cluster/peer.h"

/* Offers the named requests of cluster_config.h on the shard's service. */
enum walrus_code admin_offer(struct shard *shard, struct walrus_error *error);

/* Appends this node's answer to CALL_STATUS. */
void admin_describe_node(struct shard *shard, struct buffer *json);

/* Executes CALL_JOIN, CALL_REMOVE or CALL_TRANSFER, or appends the leader's address to `reply`. */
enum walrus_code admin_change(struct shard *shard, const struct greeting *caller, const struct peer_call *call,
                              struct buffer *reply, struct walrus_error *error);

#endif
