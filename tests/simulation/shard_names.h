/* shard_names.h - clients that create and delete a few names through all nodes, and the check: one shard for a name. */
#ifndef WALRUS_SIMULATION_SHARD_NAMES_H
#define WALRUS_SIMULATION_SHARD_NAMES_H

#include "tests/simulation/simulation.h"

/* For a scenario's `on_start`. The client works while the faults go on. */
void shard_names_run_client(void);

/* After every event: notes the names in the newest state of each shard. */
void shard_names_follow(void);

/* A name that two shards hold, as a sentence, or NULL. */
const char *shard_names_find_double(void);

/* For the end: every node finds exactly the names that the shards hold. It blocks. */
void shard_names_check_lookups(void);

/* For node_run(). Deletes the names, and creates each on the other one of the first two shards. */
void shard_names_move(struct sim_node *node, void *argument);

/* Before a mutation is applied. It also notes the changes that the clients' results are checked against. */
void shard_names_check_removal(struct service *service, const struct mutation *mutation);

#endif
