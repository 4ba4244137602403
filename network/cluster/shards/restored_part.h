/*
 * restored_part.h - makes a shard's part of a backup fit the running cluster, before a Raft group is founded on it.
 *
 * No client can reach the log meanwhile. Every step may be repeated after a crash.
 */
#ifndef WALRUS_SHARDS_RESTORED_PART_H
#define WALRUS_SHARDS_RESTORED_PART_H

#include "network/cluster/placement/backup_part.h"
#include "network/cluster/shards/node_state.h"

/* Fails, with the reason, if the log is of another shard or cluster, or of another backup than `place` demands. */
enum walrus_code restored_part_check(struct cluster_node *node, const struct cluster_config *config,
                                     const struct layout_shard *place, struct backup_part *part,
                                     struct walrus_error *error);

/*
 * Checks the log, and brings its ids, groups and names in line with the directory. Without `has_log`, it creates an
 * empty log first. `*has_skipped_ids` starts false, and keeps repeated attempts from using up the shard's ids.
 */
enum walrus_code restored_part_prepare(struct cluster_node *node, const struct cluster_config *config,
                                       const struct layout_shard *place, bool has_log, bool *has_skipped_ids,
                                       struct walrus_error *error);

/* For the new Raft group, before it serves: outdates all tickets, since the lost group may have retired any of them. */
enum walrus_code restored_part_raise_floor(struct cluster_node *node, struct replica *replica,
                                           struct walrus_error *error);

/* For a shard that was recovered: its former majority may have given out further ids, as a lost shard may have. */
enum walrus_code restored_part_skip_ids(struct cluster_node *node, struct replica *replica, struct walrus_error *error);

#endif
