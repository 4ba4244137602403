/* shard_faults.h - faults of one copy, while its node runs on. They do nothing if the node has no such copy. */
#ifndef WALRUS_SIMULATION_SHARD_FAULTS_H
#define WALRUS_SIMULATION_SHARD_FAULTS_H

#include "tests/simulation/simulation.h"

/* A read finds damage, so the copy is unsound until it has compared its files with a peer's. */
void shard_faults_damage(struct sim_node *node, uint64_t shard);

/* A write fails, so the steward closes the replica and opens it again after a pause. */
void shard_faults_fail(struct sim_node *node, uint64_t shard);

#endif
