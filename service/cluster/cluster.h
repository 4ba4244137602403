/*
 * cluster.h - the replicated back end of the service. docs/internals/cluster.md explains the design.
 *
 * A shard is one Raft group, with one walrus log on each of its nodes. A cluster has one shard.
 */
#ifndef WALRUS_CLUSTER_CLUSTER_H
#define WALRUS_CLUSTER_CLUSTER_H

#include "service/node/cluster_config.h"
#include "service/core/service.h"
#include "service/gateway/gateway.h"
#include "service/replica/view.h"

struct shard;

/* Founds, joins or resumes a cluster. `*shard` is valid until service_close(). */
enum walrus_code cluster_open(const struct cluster_config *config, struct service **service, struct shard **shard,
                              struct walrus_error *error);

void cluster_view(struct shard *shard, struct shard_view *view);

struct gateway_cluster cluster_for_gateway(struct shard *shard);

/* Appends the reply to STATE. */
void cluster_describe_topic(struct shard *shard, uint64_t topic_id, uint64_t next_sequence, struct buffer *json);

#endif
