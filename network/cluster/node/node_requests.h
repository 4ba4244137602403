/* node_requests.h - answers the named requests of cluster_config.h for the node as a whole. */
#ifndef WALRUS_NODE_NODE_REQUESTS_H
#define WALRUS_NODE_NODE_REQUESTS_H

#include "network/cluster/shards/node_state.h"

/* Offers them on the router. */
enum walrus_code node_requests_offer(struct cluster_node *node, struct walrus_error *error);

#endif
