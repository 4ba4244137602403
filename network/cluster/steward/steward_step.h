/*
 * steward_step.h - decides the life of one replica on this node. It reads no clock, takes no lock and does no I/O.
 *
 * Each step returns one action. The driver (steward.c) carries it out, and passes the result and fresh facts to the
 * next step. A turn is the run of actions between two waits.
 */
#ifndef WALRUS_STEWARD_STEWARD_STEP_H
#define WALRUS_STEWARD_STEWARD_STEP_H

#include "network/cluster/steward/steward_state.h"

/* `config` must outlive the state. `is_open`: the node has opened the replica during its start. */
void steward_state_init(struct steward_state *state, const struct cluster_config *config, uint64_t shard, bool is_open);

/* The action is valid until the next step. The first event has the code WALRUS_OK. */
const struct steward_action *steward_step(struct steward_state *state, const struct steward_event *event,
                                          uint64_t now_ms);

/* Whether the layout's new `place` makes the running STEWARD_RESUME or STEWARD_JOIN useless. */
bool steward_cancels_open(const struct steward_state *state, const struct layout_shard *place);

/* Editors of the layout. The context is a struct steward_claim. */
struct steward_claim {
    uint64_t shard;
    uint64_t node_id;
    const struct replica_facts *replica;
};
layout_editor steward_claim_shard;
layout_editor steward_admit_names;

#endif
