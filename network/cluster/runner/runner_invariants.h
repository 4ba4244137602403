/* runner_invariants.h - what must hold for each action of a runner, whichever path has chosen it. */
#ifndef WALRUS_RUNNER_RUNNER_INVARIANTS_H
#define WALRUS_RUNNER_RUNNER_INVARIANTS_H

#include "network/cluster/runner/runner_state.h"

/* Checks state->action against the facts from which it was chosen, before the driver carries it out. */
void runner_check_invariants(const struct runner_state *state, const struct runner_facts *facts);

#endif
