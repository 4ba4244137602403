/*
 * placement.h - decides which nodes each shard should be on. It does no I/O.
 *
 * In this order, it replaces copies on nodes that are gone or draining, adds missing ones, spreads a shard over zones,
 * and evens out the load. A node receives one copy at a time. A node that is only down keeps its shards.
 */
#ifndef WALRUS_PLACEMENT_PLACEMENT_H
#define WALRUS_PLACEMENT_PLACEMENT_H

#include "network/cluster/placement/layout.h"

struct node_facts {
    uint64_t id;
    bool answers; /* the rest is known only then */
    uint64_t room_bytes;
    uint64_t total_bytes; /* of its disk */
    char zone[ZONE_MAX];
    char client_address[ADDRESS_MAX];
};

/* As the shard's leader reports them, or else the node with the newest list of members. */
struct shard_facts {
    uint64_t leader; /* 0: none has answered */
    uint64_t bytes;
    bool is_changing; /* a member does not vote yet, or the list is not committed */
    unsigned voter_count;
    uint64_t voters[MEMBERS_MAX];
};

struct facts {
    unsigned node_count; /* the members of the directory */
    struct node_facts nodes[MEMBERS_MAX];
    struct shard_facts shards[SHARDS_MAX + 1];
};

bool shard_has_voter(const struct shard_facts *facts, uint64_t node);

/* Copies the members, their zones and the shards' sizes into the layout. Returns true if that changed it. */
bool placement_note_facts(struct layout *layout, const struct facts *facts);

/* Begins the moves that can begin now. Returns true if there are any. */
bool placement_step(struct layout *layout, const struct facts *facts);

/* Whether the shard has a leader, and exactly the wanted nodes as its members. */
bool placement_is_settled(const struct layout_shard *shard, const struct shard_facts *facts);

/*
 * How many copies a shard lacks, if `sound` of its `voters` work. A lost voter raises the majority even if it is
 * leaving or was removed from the cluster, so it counts although the shard may have `copies` others.
 */
unsigned placement_count_missing(unsigned copies, unsigned voters, unsigned sound);

/* Whether a shard is wanted on the node, or has it as a voter. */
bool placement_uses_node(const struct layout *layout, const struct facts *facts, uint64_t node);

/* The nodes that may hold shards. */
unsigned placement_count_serving(const struct layout *layout);

#endif
