/* duties.h - what a running replica does to bring its shard in line with the layout. For its steward's thread. */
#ifndef WALRUS_SHARDS_DUTIES_H
#define WALRUS_SHARDS_DUTIES_H

#include "service/cluster/shards/letter_courier.h"
#include "service/cluster/shards/node_state.h"
#include "service/cluster/shards/shared_retention.h"

/* Starts zeroed. */
struct duties {
    uint64_t settings_version; /* of the directory at the last copy, plus 1 */
    uint64_t settings_at_ms;   /* when each is due */
    uint64_t names_at_ms;
    uint64_t search_at_ms;
    uint64_t levels_at_ms;
    uint64_t old_ticket;
    uint64_t generation_ids[2]; /* of the directory and of the shard, at the last check of the names */
    struct courier *courier;    /* end it and the next before the replica closes */
    struct shared_retention retention;
};

/* Whether the layout does not want this replica, and all wanted ones are sound voters. */
bool duties_may_leave(struct cluster_node *node, struct replica *replica, const struct layout_shard *place);

/* Asks the leader to remove this node. Returns true once that is committed. */
bool duties_leave(struct cluster_node *node, struct replica *replica, const struct layout_shard *place);

/* Returns true while the shard has no leader, or differs from the layout. */
bool duties_perform(struct cluster_node *node, struct replica *replica, const struct layout_shard *place,
                    struct duties *duties);

#endif
