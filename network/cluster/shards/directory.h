/*
 * directory.h - the map from names to shards.
 *
 * The map consists of namespaces in the directory's log: `names/NAME` and `partitions/TOPIC/NUMBER`. The uid of each is
 * its shard, and its id is the ticket. So Raft replicates the map, and a backup copies it, like any other log.
 */
#ifndef WALRUS_SHARDS_DIRECTORY_H
#define WALRUS_SHARDS_DIRECTORY_H

#include "network/cluster/shards/node_state.h"

#define UNIT_BYTES (2 * WALRUS_NAME_COMPONENT_MAX + 2)

/* Keeps node->names up to date from now on. */
enum walrus_code directory_count_names(struct cluster_node *node, struct service *directory,
                                       struct walrus_error *error);

/* Finds exactly this unit. */
enum walrus_code directory_get(struct service *directory, const char *unit, struct assignment *assignment,
                               enum read_mode mode, struct walrus_error *error);

/* Assigns a unit, with a ticket of at least `least_ticket`. WALRUS_E_EXISTS if it has a shard. */
enum walrus_code directory_put(struct service *directory, const char *unit, uint64_t shard, uint64_t least_ticket,
                               struct walrus_error *error);

/* Has `shard` retire the ticket, and then removes the assignment. WALRUS_E_BUSY while the shard holds the unit. */
enum walrus_code directory_retire(struct service *directory, struct service *shard, const char *unit, uint64_t ticket,
                                  uint64_t *least_ticket, struct walrus_error *error);

/* Looks a name up on one shard, whatever the map says. */
enum walrus_code directory_look_on(struct cluster_node *node, uint64_t shard, const char *name,
                                   struct walrus_node *found, enum read_mode mode, struct walrus_error *error);

/* Does what directory_assign() describes. */
enum walrus_code directory_settle(struct cluster_node *node, const struct assignment_wish *wish,
                                  struct assignment *assignment, struct walrus_error *error);

/* How many of its ids a shard had left behind at its last restore, or 0. It is the uid of `skipped/SHARD`. */
enum walrus_code directory_get_skipped_ids(struct service *directory, uint64_t shard, uint32_t *count,
                                           struct walrus_error *error);
enum walrus_code directory_set_skipped_ids(struct service *directory, uint64_t shard, uint32_t count,
                                           struct walrus_error *error);

/* Append the replies to DIRECTORY_FIND_REQUEST and DIRECTORY_LIST_REQUEST. */
void directory_put_row(struct buffer *to, const struct assignment *assignment);
enum walrus_code directory_list_rows(struct service *directory, const char *topic, struct buffer *rows,
                                     enum read_mode mode, struct walrus_error *error);

/* Visits every assignment. The visitor may call the service. */
enum walrus_code directory_walk(struct service *directory, assignment_visitor *visit, void *context,
                                enum read_mode mode, struct walrus_error *error);

#endif
