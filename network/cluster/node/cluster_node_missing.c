/* cluster_node_missing.c - takes the place of a cluster node in a build without libraft. */
#include "network/cluster/node/cluster_node.h"

#include <errno.h>

enum walrus_code cluster_node_open(const struct cluster_config *config, const struct gateway_config *gateway,
                                   struct service **service, struct cluster_node **node, struct walrus_error *error)
{
    (void)config, (void)gateway, (void)service, (void)node;
    return service_fail(error, WALRUS_E_INVALID, ENOSYS,
                        "cannot run a cluster node: walrus was built without libraft 0.22.1, libuv or OpenSSL");
}

void cluster_node_begin_stop(struct cluster_node *node)
{
    (void)node;
}

void cluster_node_free(struct cluster_node *node)
{
    (void)node;
}

struct gateway *cluster_node_gateway(struct cluster_node *node)
{
    (void)node;
    return NULL;
}

size_t cluster_node_holders(struct cluster_node *node, uint64_t shard, uint64_t *nodes)
{
    (void)node, (void)shard;
    nodes[0] = 0;
    return 0;
}

uint64_t cluster_node_cluster_id(struct cluster_node *node)
{
    (void)node;
    return 0;
}

void cluster_node_view(struct cluster_node *node, struct replica_view *view)
{
    (void)node;
    *view = (struct replica_view){0};
}

void cluster_node_describe_topic(struct cluster_node *node, uint64_t topic_id, uint64_t next_sequence,
                                 struct buffer *json)
{
    (void)node, (void)topic_id, (void)next_sequence;
    json->failed = true;
}
