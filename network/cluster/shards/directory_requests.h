/* directory_requests.h - answers the calls of network/remote/router/directory_calls.h. */
#ifndef WALRUS_SHARDS_DIRECTORY_REQUESTS_H
#define WALRUS_SHARDS_DIRECTORY_REQUESTS_H

#include "network/cluster/shards/node_state.h"

/* Offers them on the directory's service. */
enum walrus_code directory_offer(struct cluster_node *node, struct service *directory, struct walrus_error *error);

#endif
