/*
 * runner_step.h - decides the life of one replica on this node. It reads no clock, takes no lock and does no I/O.
 *
 * Each step returns one action. The driver (runner.c) carries it out, and passes the result and fresh facts to the
 * next step. A turn is the run of actions between two waits.
 */
#ifndef WALRUS_RUNNER_RUNNER_STEP_H
#define WALRUS_RUNNER_RUNNER_STEP_H

#include "network/cluster/runner/runner_state.h"

/* `config` must outlive the state. `is_open`: the node has opened the replica during its start. */
void runner_state_init(struct runner_state *state, const struct cluster_config *config, uint64_t shard, bool is_open);

/* The action is valid until the next step. The first event has the code WALRUS_OK. */
const struct runner_action *runner_step(struct runner_state *state, const struct runner_event *event, uint64_t now_ms);

/* Whether the layout's new `place` makes the running RUNNER_RESUME or RUNNER_JOIN useless. */
bool runner_cancels_open(const struct runner_state *state, const struct layout_shard *place);

/* Editors of the layout. The context is a struct runner_claim. */
struct runner_claim {
    uint64_t shard;
    uint64_t node_id;
    const struct replica_facts *replica;
};
layout_editor runner_claim_shard;
layout_editor runner_admit_names;

#endif
