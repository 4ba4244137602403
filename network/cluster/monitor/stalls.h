/*
 * stalls.h - finds out that a replica's disk completes no writes.
 *
 * A thread that waits for a stalled disk cannot say so. Each therefore leaves a mark of its progress
 * (replica_state.h), and the monitor measures how long a mark stays the same. A stalled replica reports that. If the
 * other voters can go on without it, it also hands its leadership over and sends its remote clients to them.
 */
#ifndef WALRUS_MONITOR_STALLS_H
#define WALRUS_MONITOR_STALLS_H

#include "network/cluster/replica/replica.h"

/* All zero at first. */
struct stalls {
    uint64_t checked_ms;
    uint64_t marks[PROGRESS_KINDS];    /* at that time */
    uint64_t stood_ms[PROGRESS_KINDS]; /* how long each had stayed the same */
};

/* A replica is stalled once a mark has stayed the same for this long. */
uint64_t stalls_limit_ms(const struct cluster_config *config);

/* Updates the replica's `is_stalled`. Returns true if a stall has begun, or may be about to. It waits for nothing. */
bool stalls_check(struct stalls *stalls, struct replica *replica, uint64_t now_ms);

#endif
