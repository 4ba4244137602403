/* neighbors.h - the members of the directory, or else of the first shard, and whether each has answered lately. */
#ifndef WALRUS_SHARDS_NEIGHBORS_H
#define WALRUS_SHARDS_NEIGHBORS_H

#include "network/cluster/replica/roster.h"

struct neighbors {
    struct roster roster;
    bool answers[MEMBERS_MAX];
    uint64_t room_bytes[MEMBERS_MAX];
};

/* The index of a node among them, or -1. */
static inline int neighbors_find(const struct neighbors *neighbors, uint64_t id)
{
    const struct roster_member *member = roster_find(&neighbors->roster, id);
    return member != NULL ? (int)(member - neighbors->roster.members) : -1;
}

#endif
