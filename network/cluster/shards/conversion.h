/*
 * conversion.h - the life of this node's replica of the directory, and the conversion of a cluster to shards.
 *
 * 1. The node that is asked founds a directory with a first layout, and commits its id to the first shard.
 * 2. Each node sees that id, and joins the directory.
 * 3. Once all vote there, the directory's leader closes the first shard's fence. Each node then stores its mark.
 * 4. The first shard's leader copies its names and settings, and declares the layout ready (duties.c).
 *
 * Every step after the first follows from replicated state, so the conversion goes on after any crash. Until step 3 the
 * directory is unused, and a new request may replace it.
 */
#ifndef WALRUS_SHARDS_CONVERSION_H
#define WALRUS_SHARDS_CONVERSION_H

#include "network/cluster/shards/node_state.h"

/* Opens or joins the directory of a node that is marked on disk, and sets `is_marked`. */
enum walrus_code conversion_resume(struct cluster_node *node, struct walrus_error *error);

/* Does what is due on a node that is not marked. For the manager. */
void conversion_step(struct cluster_node *node);

/* Step 1. WALRUS_E_EXISTS if the cluster has shards already. */
enum walrus_code conversion_begin(struct cluster_node *node, unsigned shard_count, unsigned copies,
                                  struct walrus_error *error);

/* Whether this node knows of step 1. Each node is then a member of two Raft groups, or is about to become one. */
bool conversion_has_begun(struct cluster_node *node);

/* After this, the node knows of a conversion that has begun before the call. */
enum walrus_code conversion_catch_up(struct cluster_node *node, struct walrus_error *error);

/* Waits until the node is marked, or runs the directory before step 3. False after the write timeout. */
bool conversion_await_directory(struct cluster_node *node);

void conversion_close_directory(struct cluster_node *node);

#endif
