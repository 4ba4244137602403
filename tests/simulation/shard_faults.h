/* shard_faults.h - faults of one copy, while its node runs on. They do nothing if the node has no such copy. */
#ifndef WALRUS_SIMULATION_SHARD_FAULTS_H
#define WALRUS_SIMULATION_SHARD_FAULTS_H

#include "tests/simulation/simulation.h"

/* A read finds damage, so the copy is unsound until it has compared its files with a peer's. */
void shard_faults_damage(struct sim_node *node, uint64_t shard);

/* A write fails, so the steward closes the replica and opens it again after a pause. */
void shard_faults_fail(struct sim_node *node, uint64_t shard);

/* For a steward that is about to claim a new shard. Its node may stand still until another one has founded the shard.
 */
void shard_faults_delay_claim(void);

/* For a steward whose action has failed. An operator empties a node that has lost files, if the message says so. */
void shard_faults_follow_advice(const struct walrus_error *error);

/* For a steward that is about to found a shard. */
void shard_faults_interrupt_founding(uint64_t shard);

#endif
