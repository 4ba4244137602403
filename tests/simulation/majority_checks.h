/*
 * majority_checks.h - each step that destroys data or expels a node has a majority of independent voters.
 *
 * The checks count for themselves, without majority.c. They cover an outvote, the copy that follows it, the rollback
 * of a replica that was given up, the exit of a removed one, a leader without peers, and the plan of a recovery.
 */
#ifndef WALRUS_SIMULATION_MAJORITY_CHECKS_H
#define WALRUS_SIMULATION_MAJORITY_CHECKS_H

#include "network/cluster/replica/fetch.h"
#include "tests/simulation/simulation.h"

/* After every event. `node` is the one whose fiber has run, or NULL. */
void majority_checks_follow(const struct sim_node *node);

/* Before and after a fetch. */
void majority_check_fetch(const struct replica *replica, const struct fetch_order *order);
void majority_note_fetch(const struct replica *replica, const struct fetch_order *order, const struct image *image);

/* Before the state machine takes an image, and before the log does. */
void majority_check_image(const struct replica *replica, const struct image *image);
void majority_check_load(const struct service *service);

/* For a scenario that acts as the operator, or as a majority whose reports are late. */
void majority_impose_outvote(struct replica *replica);

#endif
