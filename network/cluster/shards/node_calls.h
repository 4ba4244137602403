/* node_calls.h - how a node of a sharded cluster reaches what other nodes have. It greets them as the directory. */
#ifndef WALRUS_SHARDS_NODE_CALLS_H
#define WALRUS_SHARDS_NODE_CALLS_H

#include "network/cluster/shards/node_state.h"

/* The first number of CALL_NODE. The second is a shard. The numbers are sent. */
enum node_verb {
    NODE_DESCRIBE = 1, /* replies with census_describe_node() */
    NODE_STATE,        /* topic id and next sequence; replies as STATE does */
    NODE_STATUS,       /* these make the replica answer its own named request */
    NODE_STATUS_OF_NODES,
    NODE_TOPICS,
    NODE_SCRUB,
    NODE_DIGEST,
    NODE_TRANSFER /* node id */
};

/* Appends the reply of one member. */
enum walrus_code node_call(struct cluster_node *node, const struct roster_member *member, const uint64_t arguments[4],
                           struct buffer *reply, struct walrus_error *error);

/* Appends the reply of this node's replica, or else of a node that has one. */
enum walrus_code node_call_shard(struct cluster_node *node, const uint64_t arguments[4], struct buffer *reply,
                                 struct walrus_error *error);

/* Answers any verb but NODE_DESCRIBE. WALRUS_E_DELETED without a replica of the shard. */
enum walrus_code node_answer_for_replica(struct cluster_node *node, const uint64_t arguments[4], struct buffer *reply,
                                         struct walrus_error *error);

/* For router_config.connect and gateway_config.locate. */
enum walrus_code node_connect(void *node, uint64_t shard, struct service **client, struct walrus_error *error);
void node_locate(void *node, uint64_t shard, struct buffer *addresses);

/* A client that prefers the same replica each time, for backups: other replicas may have other blocks. */
enum walrus_code node_connect_same(struct cluster_node *node, uint64_t shard, struct service **client,
                                   struct walrus_error *error);

#endif
