/* spread.h - shares the partitions of a topic out among nodes. A set of nodes has a bit for each. It does no I/O. */
#ifndef WALRUS_KAFKA_SPREAD_H
#define WALRUS_KAFKA_SPREAD_H

#include <stddef.h>
#include <stdint.h>

#define SPREAD_NODES_MAX 64

/*
 * Sets each `leaders[i]` to a node of `holders[i]` that is in `live`, or to any live node if there is none. It spreads
 * them as evenly as the holders allow. A node that is not live changes only the leaders of its own partitions. `seed`
 * breaks ties. No set may be empty. The call changes `holders`.
 */
void spread_leaders(uint64_t *holders, uint64_t live, uint64_t seed, uint8_t *leaders, size_t count);

#endif
