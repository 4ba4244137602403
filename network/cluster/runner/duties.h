/* duties.h - the part of runner_step() that brings a running shard in line with the layout and the directory. */
#ifndef WALRUS_RUNNER_DUTIES_H
#define WALRUS_RUNNER_DUTIES_H

#include "network/cluster/runner/runner_state.h"

/* Whether the layout does not want this replica, all wanted ones are sound voters, and no other must go first. */
bool duties_may_leave(const struct runner_state *state, const struct runner_facts *facts);

/* The call that asks the leader to remove a member. */
struct peer_call duties_removal(const struct runner_facts *facts, uint64_t member);

void duties_begin_turn(struct duties *duties);

/* The turn's next action. Returns false if none is left. */
bool duties_next(struct runner_state *state, const struct runner_facts *facts, uint64_t now_ms,
                 struct runner_action *action);

/* Takes the result of state->action. */
void duties_take_result(struct runner_state *state, bool has_succeeded, uint64_t now_ms);

/* Whether the shard has no leader, or differs from the layout. */
bool duties_are_pending(const struct runner_facts *facts);

#endif
