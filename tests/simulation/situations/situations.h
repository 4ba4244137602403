/*
 * situations.h - puts the deciding functions into made-up situations, and judges each decision by its rule.
 *
 * A run reaches most guards seldom, and a broken one does harm more seldom still. A situation costs microseconds. It is
 * mostly one in which the decision is allowed, and chance then spoils some of its conditions. Nothing blocks in it.
 */
#ifndef WALRUS_SIMULATION_SITUATIONS_H
#define WALRUS_SIMULATION_SITUATIONS_H

#include "network/remote/router/directory_calls.h"
#include "tests/simulation/kernel.h"

#define SITUATION_NODES_MAX 5
#define SITUATION_ELECTION_MS UINT64_C(100)
#define SITUATION_GROUP 7
#define SITUATION_TERM UINT64_C(5)
#define SITUATION_INDEX UINT64_C(10)

/* The text says what must hold. */
#define RULE(condition, text) SIM_CHECK(condition, "%s:%d: a rule is broken: %s", __FILE_NAME__, __LINE__, text)

/* Runs each kind settings.situation_count times. */
void situations_run(void);

bool seldom(void);

/* One less, the same, or one more. */
uint64_t around(uint64_t number);

/* A running follower without files or threads, with its members and their reports. It is valid until the next call. */
struct replica *situation_replica(void);

/* Whether a situation is being judged. Stand-ins then answer in place of peers and files. */
bool situation_is_running(void);

/* Lets the first command of the replica's run be applied. */
void situation_begin_run(struct replica *replica);

/* Whether the replica has stopped because it was removed. */
bool situation_has_left(void);

struct report *situation_report(struct replica *replica, uint64_t id);

/* What layout_update() changes in a situation. */
struct layout *situation_layout(void);

/* A node with shards. Its neighbors are the nodes 1 to 3, which answer and have no copies. */
struct cluster_node *situation_asker(void);

void situations_of_votes(void);
void situations_of_messages(void);
void situations_of_members(void);
void situations_of_reads(void);
void situations_of_upkeep(void);
void situations_of_clocks(void);
void situations_of_outages(void);
void situations_of_takeover(void);
void situations_of_sessions(void);
void situations_of_runner(void);
void situations_of_placement(void);
void situations_of_lost_shards(void);
void situations_of_removals(void);
void situations_of_recovery(void);

#endif
