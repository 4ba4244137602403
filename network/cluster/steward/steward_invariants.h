/* steward_invariants.h - what must hold for each action of a steward, whichever path has chosen it. */
#ifndef WALRUS_STEWARD_STEWARD_INVARIANTS_H
#define WALRUS_STEWARD_STEWARD_INVARIANTS_H

#include "network/cluster/steward/steward_state.h"

/* Checks state->action against the facts from which it was chosen, before the driver carries it out. */
void steward_check_invariants(const struct steward_state *state, const struct steward_facts *facts);

#endif
