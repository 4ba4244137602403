/* shards_status.h - the reply to CLUSTER_STATUS_REQUEST on a sharded cluster. walrus-json(7) describes it. */
#ifndef WALRUS_NODE_SHARDS_STATUS_H
#define WALRUS_NODE_SHARDS_STATUS_H

#include <jansson.h>

#include "network/cluster/shards/node_state.h"

/* It needs no majority. NULL without memory. */
json_t *shards_status(struct cluster_node *node, bool with_topics);

#endif
