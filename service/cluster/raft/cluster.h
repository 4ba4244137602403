/*
 * cluster.h - the replicated back end of the service. docs/internals/cluster.md explains the design.
 *
 * A shard is one Raft group, with one walrus log on each of its nodes. This folder and the one below it run one replica
 * of one shard, and call its Raft group a cluster. service/shards runs the replicas of a node.
 */
#ifndef WALRUS_RAFT_CLUSTER_H
#define WALRUS_RAFT_CLUSTER_H

#include "service/remote/gateway/gateway.h"
#include "service/cluster/replica/shard.h"

struct peer_port;

/* Founds, joins or resumes a Raft group. `*shard` is valid until service_close() of its service. */
enum walrus_code cluster_open(const struct cluster_config *config, struct peer_port *port, struct shard **shard,
                              struct walrus_error *error);

struct gateway_cluster cluster_for_gateway(struct shard *shard);

/* Appends the reply to STATE. */
void cluster_describe_topic(struct shard *shard, uint64_t topic_id, uint64_t next_sequence, struct buffer *json);

#endif
