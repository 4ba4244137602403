/* overview.h - the requests that concern all nodes at once: the status, the verification and the upgrade. */
#ifndef WALRUS_CLUSTER_OVERVIEW_H
#define WALRUS_CLUSTER_OVERVIEW_H

#include "service/node/shard.h"

/* Offers them on the shard's service. */
enum walrus_code overview_offer(struct shard *shard, struct walrus_error *error);

#endif
