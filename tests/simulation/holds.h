/* holds.h - holds a thread inside a race, while the other threads and the faults go on. */
#ifndef WALRUS_SIMULATION_HOLDS_H
#define WALRUS_SIMULATION_HOLDS_H

#include "tests/simulation/sites.h"

/*
 * Counts a visit of the place next to a lock, and returns whether the thread should be held there. `caller` is the
 * return address of the replaced function.
 */
bool holds_choose(const void *caller);

/*
 * Holds the thread for up to several election timeouts. Most holds end soon after sim_wake() on `rival_key`, because
 * then the thread has lost its race. The key may be NULL. A thread that has locks is seldom held for long, because
 * that only makes its whole node stand still.
 */
void holds_wait(const void *rival_key, bool has_locks);

/* Both in one, for the site of a durable write. */
void holds_pass_write(uint64_t site);

/* For sim_spawn(). Gives the common sites their turns, until the faults end. */
void holds_run(void *argument);

#endif
