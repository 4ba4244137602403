/* cluster_missing.c - takes the place of the replicated back end in a build without libraft. */
#include "service/cluster/cluster.h"

#include <errno.h>

enum walrus_code cluster_open(const struct cluster_config *config, struct service **service, struct shard **shard,
                              struct walrus_error *error)
{
    (void)config, (void)service, (void)shard;
    return service_fail(error, WALRUS_E_INVALID, ENOSYS,
                        "cannot run a cluster node: walrus was built without libraft 0.22.1, libuv or OpenSSL");
}

void cluster_view(struct shard *shard, struct shard_view *view)
{
    (void)shard;
    *view = (struct shard_view){0};
}

void cluster_describe_topic(struct shard *shard, uint64_t topic_id, uint64_t next_sequence, struct buffer *json)
{
    (void)shard, (void)topic_id, (void)next_sequence;
    json->failed = true;
}

struct gateway_cluster cluster_for_gateway(struct shard *shard)
{
    (void)shard;
    return (struct gateway_cluster){0};
}
