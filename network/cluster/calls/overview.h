/* overview.h - the requests that concern all nodes at once: the status, the verification and the upgrade. */
#ifndef WALRUS_CALLS_OVERVIEW_H
#define WALRUS_CALLS_OVERVIEW_H

#include <jansson.h>

#include "network/cluster/replica/replica.h"

/* Offers them on the shard's service. */
enum walrus_code overview_offer(struct replica *replica, struct walrus_error *error);

struct level_change {
    uint64_t before;
    uint64_t after;
};

/* Raises the group to the highest level up to `wanted` that all members support. Fails if a member prevents any rise.
 */
enum walrus_code overview_upgrade(struct replica *replica, uint64_t wanted, struct level_change *change,
                                  struct walrus_error *error);
json_t *overview_level_change(const struct level_change *change);

/* For a caller who knows that every member supports the level. */
enum walrus_code overview_commit_level(struct replica *replica, uint64_t level, struct walrus_error *error);

/* The parts of the status. A member is unreachable without `status`, which is that of status_describe(). */
json_t *overview_member(const struct roster_member *member, json_t *status);
void overview_add_lags(json_t *nodes);
json_t *overview_best_survivor(const json_t *nodes);

/* Takes both arrays over. */
json_t *overview_of(struct replica *replica, json_t *nodes, json_t *topics);

#endif
