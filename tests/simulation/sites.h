/*
 * sites.h - chooses the places in the product at which a node stops or a thread is held.
 *
 * A choice among all visits would nearly always fall on the few sites of a steady load. So the choice is among sites,
 * and one that runs once gets about as many turns as one that runs all the time.
 *
 * A key may contain addresses. Its value decides nothing, so a seed repeats its run wherever the program is loaded.
 */
#ifndef WALRUS_SIMULATION_SITES_H
#define WALRUS_SIMULATION_SITES_H

#include "tests/simulation/kernel.h"

#define SITE_BITS 15

struct site {
    uint64_t key; /* 0: the slot is free */
    uint32_t visit_count;
    uint32_t owed_count; /* of its next visits are chosen */
};

struct sites {
    struct site slots[1 << SITE_BITS];
    uint16_t known[1 << SITE_BITS]; /* the slots in use, in the order of their first visits */
    size_t count;
};

/* The key of the calling fiber's chain of return addresses, and of `detail`. It takes some microseconds. */
uint64_t site_of_call_chain(uint64_t detail);

/*
 * Counts a visit, and returns whether it is chosen. A site's first visit is chosen once in `odds` times, and its next
 * few visits more and more seldom. Later ones are left to sites_arm(). With `odds` of 0, no visit is chosen.
 */
bool sites_visit(struct sites *sites, uint64_t key, unsigned odds);

/* Chooses the next visits of a random site. Each one that was visited before is as likely as the others. */
void sites_arm(struct sites *sites, unsigned visit_count);

/* Likewise for a known site. */
void sites_arm_one(struct sites *sites, uint64_t key, unsigned visit_count);

#endif
