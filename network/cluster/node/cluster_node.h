/* cluster_node.h - a node of a cluster: its replicas, and the router that the front ends use. */
#ifndef WALRUS_NODE_CLUSTER_NODE_H
#define WALRUS_NODE_CLUSTER_NODE_H

#include "network/remote/gateway/gateway.h"
#include "network/cluster/replica/cluster_config.h"
#include "network/cluster/machine/view.h"

struct cluster_node;

/*
 * Founds, joins or resumes a cluster. Of `gateway`, only the limits and `read_only` count. service_close() stops the
 * node. cluster_node_free() must follow unless `*node` stays NULL, also after a failure.
 */
enum walrus_code cluster_node_open(const struct cluster_config *config, const struct gateway_config *gateway,
                                   struct service **service, struct cluster_node **node, struct walrus_error *error);

/* Says that the front ends are stopping. Requests that get no answer then fail early. NULL is allowed. */
void cluster_node_begin_stop(struct cluster_node *node);

/* NULL is allowed. */
void cluster_node_free(struct cluster_node *node);

struct gateway *cluster_node_gateway(struct cluster_node *node);

/* It stays the same when the cluster gets shards. */
uint64_t cluster_node_cluster_id(struct cluster_node *node);

/* The Raft group that has all nodes: the directory, or else the only shard. */
void cluster_node_view(struct cluster_node *node, struct replica_view *view);

/*
 * Fills up to MEMBERS_MAX ids of the nodes that should have the shard, and returns how many. The directory is on all
 * members. Any other shard gives 0 unless the cluster has shards. It waits for no other node.
 */
size_t cluster_node_holders(struct cluster_node *node, uint64_t shard, uint64_t *nodes);

/* Appends the reply to STATE. */
void cluster_node_describe_topic(struct cluster_node *node, uint64_t topic_id, uint64_t next_sequence,
                                 struct buffer *json);

#endif
