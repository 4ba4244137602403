/* steward_facts.h - copies what steward_step() reads from a running node. It never waits for another node. */
#ifndef WALRUS_STEWARD_STEWARD_FACTS_H
#define WALRUS_STEWARD_STEWARD_FACTS_H

#include "network/cluster/shards/node_state.h"
#include "network/cluster/steward/steward_state.h"

/* Sets the facts up to `neighbors`. */
void steward_facts_of_node(struct cluster_node *node, uint64_t shard, struct steward_facts *facts);

void steward_facts_of_replica(struct replica *replica, struct replica_facts *facts);

#endif
