/* reconciler.h - keeps a shard and the directory in step. It works on the shard's leader, which has a replica of both.
 */
#ifndef WALRUS_SHARDS_RECONCILER_H
#define WALRUS_SHARDS_RECONCILER_H

#include "network/cluster/shards/node_state.h"

/* Copies the groups and the settings of the whole log. It deletes only a group that it has just created in vain. */
enum walrus_code reconciler_copy_settings(struct service *from, struct service *to, struct walrus_error *error);

/* Copies only the groups that `to` lacks. */
enum walrus_code reconciler_copy_missing_groups(struct service *from, struct service *to, struct walrus_error *error);

/* Copies the names of revoked credentials. */
enum walrus_code reconciler_copy_revocations(struct replica *from, struct replica *to, struct walrus_error *error);

/*
 * Assigns to the shard what it holds without an assignment, as after a conversion or a recovery of the directory. Ends
 * its assignments below the ticket `*old_ticket` of which it holds nothing, and sets that ticket for the next call.
 */
enum walrus_code reconciler_check_names(struct cluster_node *node, struct replica *replica, bool converts,
                                        uint64_t *old_ticket, struct walrus_error *error);

/* Gives the topics of a unit the top-level name `NAME.recovered`, because another shard has the unit too. */
enum walrus_code reconciler_set_aside(struct cluster_node *node, struct replica *replica, const char *unit,
                                      struct walrus_error *error);

#endif
