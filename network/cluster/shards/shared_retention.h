/*
 * shared_retention.h - the part of retention that depends on other shards. It runs on a shard's leader.
 *
 * The leader learns which of its unused groups were used on another shard. It also trims the consumed entries of
 * partitions, once it has seen the cursors of the whole topic. Without an answer, the entries stay.
 */
#ifndef WALRUS_SHARDS_SHARED_RETENTION_H
#define WALRUS_SHARDS_SHARED_RETENTION_H

#include "network/cluster/shards/node_state.h"

/* Starts zeroed. */
struct shared_retention {
    struct cluster_node *node;
    struct replica *replica;
    uint64_t began_ms; /* the last round */
    pthread_t thread;  /* of a round, because other shards may be slow to answer */
    bool has_thread;
    atomic_bool must_end;
    atomic_bool has_ended;
};

/* Lets the replica answer the leaders of other shards. It may be called again. */
enum walrus_code shared_retention_offer(struct replica *replica, struct walrus_error *error);

/* Starts a round if one is due. It never waits. */
void shared_retention_tend(struct cluster_node *node, struct replica *replica, struct shared_retention *retention);

/* Waits for the call that a round is making. */
void shared_retention_end(struct shared_retention *retention);

#endif
