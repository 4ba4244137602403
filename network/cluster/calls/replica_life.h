/*
 * replica_life.h - the replicated back end of the service. docs/internals/cluster.md explains the design.
 *
 * A shard is one Raft group, with one walrus log on each of its nodes. The folders calls/, raft/ and replica/ run one
 * replica of one shard, and call its Raft group a cluster. network/cluster/runner runs the replicas of a node.
 */
#ifndef WALRUS_CALLS_REPLICA_LIFE_H
#define WALRUS_CALLS_REPLICA_LIFE_H

#include "network/remote/gateway/gateway.h"
#include "network/cluster/replica/replica.h"

struct peer_port;

/* Founds, joins or resumes a Raft group. `*shard` is valid until service_close() of its service. */
enum walrus_code replica_open(const struct cluster_config *config, struct peer_port *port, struct replica **shard,
                              struct walrus_error *error);

struct gateway_cluster replica_for_gateway(struct replica *replica);

/* Appends the reply to STATE. */
void replica_describe_topic(struct replica *replica, uint64_t topic_id, uint64_t next_sequence, struct buffer *json);

#endif
