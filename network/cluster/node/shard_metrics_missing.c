/* shard_metrics_missing.c - takes the place of shard_metrics.c in a build without libraft, which has no node. */
#include "network/cluster/node/shard_metrics.h"

void shard_metrics_add(struct cluster_node *node, struct buffer *text)
{
    (void)node, (void)text;
}

bool shard_metrics_is_healthy(struct cluster_node *node, struct buffer *problem)
{
    (void)node, (void)problem;
    return true;
}

void shard_metrics_add_nodes(struct cluster_node *node, json_t *nodes)
{
    (void)node, (void)nodes;
}
