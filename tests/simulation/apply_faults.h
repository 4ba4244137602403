/* apply_faults.h - failures of one node while it applies entries or loads a peer's state. */
#ifndef WALRUS_SIMULATION_APPLY_FAULTS_H
#define WALRUS_SIMULATION_APPLY_FAULTS_H

#include "tests/simulation/simulation.h"

/* The node's next few attempts at a mutation fail, and change nothing. */
void apply_faults_fail_mutations(const struct sim_node *node);

/* The next image that the node has fetched cannot be stored, and perhaps not loaded either. */
void apply_faults_fail_image(const struct sim_node *node);

#endif
