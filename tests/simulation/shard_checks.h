/* shard_checks.h - what must hold in a cluster with shards. All scenarios with shards share it. */
#ifndef WALRUS_SIMULATION_SHARD_CHECKS_H
#define WALRUS_SIMULATION_SHARD_CHECKS_H

#include "network/cluster/placement/layout.h"
#include "tests/simulation/simulation.h"

/* After every event. It follows the layout and the committed members, by which each deletion of a copy is judged. */
void shard_checks_follow(void);

/* The newest layout that a node has read. Its version is 0 before the conversion. */
const struct layout *shard_checks_layout(void);

/* Why the copies are not where they should be, or NULL. It runs like a scenario's `check`. */
const char *shard_checks_find_unbalanced(void);

/* Waits for that and for health, and fails after settings.settle_ms. */
void shard_checks_await_balance(void);

/* Says that the node's consumers may lose their jobs now. */
void shard_checks_excuse_jobs(struct sim_node *node);

/* The node's open replica of the shard, or NULL. It is valid until the caller blocks. */
struct sim_replica *shard_checks_replica(const struct sim_node *node, uint64_t shard);

#endif
