/*
 * restored_names.h - settles the names of a restored log with the directory.
 *
 * Only a shard itself can retire its assignments, and this one does not run. So a unit that is assigned to it stays its
 * own, and one without an assignment is safe once it has got one. Any other unit has a new owner: its topics get the
 * name `NAME.restored`.
 */
#ifndef WALRUS_SHARDS_RESTORED_NAMES_H
#define WALRUS_SHARDS_RESTORED_NAMES_H

#include "network/cluster/shards/node_state.h"

/* The log is open as a replica, and has no id above `last_id`. */
enum walrus_code restored_names_settle(struct cluster_node *node, uint64_t shard, struct walrus_log *log,
                                       uint64_t last_id, struct walrus_error *error);

#endif
