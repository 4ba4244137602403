/* reconciler_rounds.h - the calls of reconciler.h in the order in which a shard's leader makes them. */
#ifndef WALRUS_RUNNER_RECONCILER_ROUNDS_H
#define WALRUS_RUNNER_RECONCILER_ROUNDS_H

#include "network/cluster/shards/node_state.h"

/* Gives the directory the first shard's settings and names, and marks the layout as ready. */
enum walrus_code reconciler_end_conversion(struct cluster_node *node, struct replica *replica, uint64_t *old_ticket,
                                           struct walrus_error *error);

/*
 * Compares the shard's names with the directory's. `generation_ids` are those of the directory and of the shard; the
 * round leaves a note for each (registration.h). `*old_ticket` starts as 0.
 */
enum walrus_code reconciler_run_round(struct cluster_node *node, struct replica *replica,
                                      const uint64_t generation_ids[2], uint64_t *old_ticket,
                                      struct walrus_error *error);

#endif
