/* stops.h - kills a node, or cuts its power, directly before or after a durable write. */
#ifndef WALRUS_SIMULATION_STOPS_H
#define WALRUS_SIMULATION_STOPS_H

#include "tests/simulation/sites.h"

struct durable_write {
    const char *name; /* for the log of a run */
    uint64_t site;    /* 0: the caller is no thread of a node */
};

/*
 * These two enclose each durable write. While the faults go on, either may block, or never return. `detail` tells
 * writes apart that have the same callers.
 */
struct durable_write stops_before(const char *name, uint64_t detail);
void stops_after(struct durable_write write);

/* Lets nodes stop although the run is calm, or ends that. */
void stops_allow_in_calm(bool is_allowed);

/* For sim_spawn(). Gives the common sites their turns, until the faults end. */
void stops_run(void *argument);

#endif
