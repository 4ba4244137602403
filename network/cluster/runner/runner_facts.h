/* runner_facts.h - copies what runner_step() reads from a running node. It never waits for another node. */
#ifndef WALRUS_RUNNER_RUNNER_FACTS_H
#define WALRUS_RUNNER_RUNNER_FACTS_H

#include "network/cluster/shards/node_state.h"
#include "network/cluster/runner/runner_state.h"

/* Sets the facts up to `neighbors`. */
void runner_facts_of_node(struct cluster_node *node, uint64_t shard, struct runner_facts *facts);

void runner_facts_of_replica(struct replica *replica, struct replica_facts *facts);

#endif
