/*
 * generations.h - tells the nodes of a recovered or restored cluster from those that were left behind.
 *
 * Nodes that were given up can still form a majority among themselves, and acknowledge writes that the cluster never
 * gets. So a client names the newest generations that it has met, and both ends refuse an older one.
 */
#ifndef WALRUS_PROTOCOL_GENERATIONS_H
#define WALRUS_PROTOCOL_GENERATIONS_H

#include "service/base/wire.h"

#define GENERATION_IS_OLDER                                                                                            \
    "has the cluster's state from before a recovery; stop it, or mount again if that state should be used"

/* The life of one Raft group between two recoveries. All zero: there is none, or it is unknown. */
struct gateway_generation {
    uint64_t group;
    uint64_t number;       /* grows with each `walrus cluster recover` */
    uint64_t id;           /* random; 0 before the first recovery */
    uint64_t former_group; /* that --recover has replaced by this one, or 0 */
    uint64_t joined_ns;    /* when the node founded or joined the group; for a client, the earliest of those. Or 0 */
};

/* The directory's generation speaks for every shard. A recovery that leaves it alone shows only in its own shards. */
struct gateway_generations {
    struct gateway_generation shard;
    struct gateway_generation directory;
};

/*
 * Whether a client that has met `met` must not use `offered`. Two recoveries with the same number were made apart, and
 * the client stays with the first. A restore founds a group that knows nothing of the old one. But all its nodes have
 * joined later than the old ones, so that time orders unrelated groups.
 */
bool gateway_generation_is_behind(struct gateway_generation offered, struct gateway_generation met);
bool gateway_generations_are_behind(const struct gateway_generations *offered, const struct gateway_generations *met);

void gateway_generations_put(struct buffer *to, const struct gateway_generations *generations);
struct gateway_generations gateway_generations_get(struct wire_reader *from);

#endif
