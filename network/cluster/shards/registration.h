/*
 * registration.h - which shards have compared themselves with the directory since a recovery.
 *
 * A directory that was recovered from a lagging copy may lack the assignments of names that exist. So it calls no name
 * missing, and assigns none, until every shard's reconciler has registered its names and left a note.
 */
#ifndef WALRUS_SHARDS_REGISTRATION_H
#define WALRUS_SHARDS_REGISTRATION_H

#include "network/cluster/shards/node_state.h"

/* Looks for the note `registered/SHARD-GENERATION`. The generation is the directory's or the shard's; 0 needs none. */
enum walrus_code registration_find(struct service *directory, uint64_t shard, uint64_t generation_id, bool *is_noted,
                                   enum read_mode mode, struct walrus_error *error);
enum walrus_code registration_note(struct service *directory, uint64_t shard, uint64_t generation_id,
                                   struct walrus_error *error);

/* Whether this node's copy of the directory has the notes of all shards that are not missing. */
bool registration_is_complete(struct cluster_node *node);

/* Waits for that, at most for the write timeout. */
enum walrus_code registration_await(struct cluster_node *node, struct walrus_error *error);

#endif
