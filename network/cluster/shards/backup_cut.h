/*
 * backup_cut.h - takes a point of every shard at one moment, and relays the points to a backup.
 *
 * The node holds the writes of all shards, takes the points, and then asks each shard whether it has changed since. If
 * none has, the points are the state of the cluster at the moment before the first of those questions. So only progress
 * depends on the hold, and it can end by itself after a short time. service/core/backup.h has the requests.
 */
#ifndef WALRUS_SHARDS_BACKUP_CUT_H
#define WALRUS_SHARDS_BACKUP_CUT_H

#include "network/cluster/shards/node_state.h"

/* Offers the requests on the router. */
enum walrus_code backup_cut_offer(struct cluster_node *node, struct walrus_error *error);

#endif
