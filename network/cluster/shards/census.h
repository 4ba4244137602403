/* census.h - asks the nodes of a sharded cluster about themselves and their replicas. */
#ifndef WALRUS_SHARDS_CENSUS_H
#define WALRUS_SHARDS_CENSUS_H

#include "network/cluster/shards/node_state.h"
#include "network/cluster/placement/node_report.h"
#include "network/cluster/placement/placement.h"

struct census {
    struct roster roster;                    /* of the directory, by id */
    struct node_report reports[MEMBERS_MAX]; /* of each */
    struct facts facts;
    uint64_t levels[SHARDS_MAX + 1]; /* the highest that a copy of each shard has applied; 0 if none answers */
};

/* This node's zone and disk, in "replicas" each open replica's status with its "shard", and the shards "stored". */
json_t *census_describe_node(struct cluster_node *node);

/* NULL without memory. For a marked node. */
struct census *census_take(struct cluster_node *node, const struct layout *layout);
void census_free(struct census *census);

/* Whether the node is a member and has answered. */
bool census_has_answer(const struct census *census, uint64_t node);

/* Whether the shard's Raft group would have no majority without the node. */
bool census_needs_node(const struct census *census, uint64_t shard, uint64_t group_id, uint64_t node);

#endif
