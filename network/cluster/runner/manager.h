/* manager.h - the thread that follows the conversion and the layout, and starts a runner for each replica. */
#ifndef WALRUS_RUNNER_MANAGER_H
#define WALRUS_RUNNER_MANAGER_H

#include "network/cluster/shards/node_state.h"

/* Reads the stored layout, and starts the runners of the replicas on disk. */
enum walrus_code manager_prepare(struct cluster_node *node, struct walrus_error *error);

/* Takes the node. */
void *manager_run(void *argument);

#endif
