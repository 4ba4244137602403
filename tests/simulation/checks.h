/* checks.h - what must hold in every Raft group. checks.c has those of Raft, and state_checks.c the rest. */
#ifndef WALRUS_SIMULATION_CHECKS_H
#define WALRUS_SIMULATION_CHECKS_H

#include "tests/simulation/simulation.h"

/* After every event. `node` is the one whose fiber has run, or NULL. */
void check_event(struct sim_node *node);

/* Between two calls into libraft. */
void check_raft(struct sim_replica *own);

/* These come before libraft's request has any effect. */
void check_vote_change(struct sim_replica *own, raft_term old_term, raft_id old_vote, raft_term term, raft_id vote);
void check_new_entry(struct sim_replica *own, raft_index index, const struct raft_entry *entry);
void check_snapshot(struct sim_replica *own, const struct raft_snapshot *snapshot, const struct raft_buffer *members);
void check_message(struct sim_replica *own, const struct raft_message *message);

/* A starting replica has found that it lacks something. */
void check_loss(const char *finding);

/* Before the state is replaced. */
void check_image_to_load(const struct machine *machine, const struct image *image);

/* Before the node asks a peer for its state. */
struct fetch_order;
void check_fetch_order(const struct replica *replica, const struct fetch_order *order);

/* Why some Raft group is not healthy, or NULL. It runs like a scenario's `check`. */
const char *check_health(void);

/* Compares the whole state of the replicas that have applied the same entries. Nothing may be changing. */
void check_states(void);

#endif
