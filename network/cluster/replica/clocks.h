/*
 * clocks.h - the cluster's time, which no single clock decides.
 *
 * Nodes report their wall clocks to each other, and each keeps them as offsets from its own monotonic clock. The agreed
 * time is the latest that a majority of the voters' clocks has reached. Retention uses it. A stamp is that time too,
 * but at least the previous stamp plus the time that has passed, so job timeouts run even when the stamps are ahead.
 *
 * A suspend or a step of this node's clock makes the reports outdated. There is then no time until new ones arrive.
 */
#ifndef WALRUS_REPLICA_CLOCKS_H
#define WALRUS_REPLICA_CLOCKS_H

#include "network/cluster/replica/replica.h"

/* Reads both clocks of this node. */
struct clock_pair clocks_own(void);

/* The monotonic time, as monotonic_ms() counts it. */
static inline uint64_t clocks_ms(struct clock_pair now)
{
    return (uint64_t)now.monotonic_ns / 1000000;
}

/* Whether the peer must be asked again at once, because its report is outdated. */
bool clocks_await(const struct replica *replica, const struct report *report, struct clock_pair now);

/* 0 until enough voters have reported their clocks. */
uint64_t clocks_agreed_ns(struct replica *replica, struct clock_pair now);

/* The time for the next Raft entry. 0 while the reports that decide it are on their way. */
uint64_t clocks_stamp_at(struct replica *replica, struct clock_pair now);

/* The same at clocks_own(). */
uint64_t clocks_next_stamp(struct replica *replica);

/* The newest stamp of the Raft log or the image. */
void clocks_note_stamp(struct replica *replica, uint64_t time_ns);

/* Compares this node's clock with the others, and warns if it is wrong. */
void clocks_check(struct replica *replica, struct clock_pair now);

#endif
