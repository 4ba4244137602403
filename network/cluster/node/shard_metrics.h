/* shard_metrics.h - what a cluster node tells /metrics, /healthz and the status page. No call waits for another node.
 */
#ifndef WALRUS_NODE_SHARD_METRICS_H
#define WALRUS_NODE_SHARD_METRICS_H

#include <jansson.h>

#include "network/cluster/node/cluster_node.h"

/* Appends walrus_cluster_* in the Prometheus text format, and walrus_shard_* if the cluster has shards. */
void shard_metrics_add(struct cluster_node *node, struct buffer *text);

/*
 * Appends the reason if it returns false. A shard without a majority does not count, because the node still serves all
 * other topics.
 */
bool shard_metrics_is_healthy(struct cluster_node *node, struct buffer *problem);

/* Appends an object for each member to an array. */
void shard_metrics_add_nodes(struct cluster_node *node, json_t *nodes);

#endif
