/* shard_faults.h - what happens to a cluster with shards: the operator's commands, and faults of one copy. */
#ifndef WALRUS_SIMULATION_SHARD_FAULTS_H
#define WALRUS_SIMULATION_SHARD_FAULTS_H

#include "tests/simulation/simulation.h"

#define SHARD_COUNT_MAX 4

/* ---- the operator, who asks a random node that runs ---- */

enum walrus_code operator_request(const char *name, const char *argument);
enum walrus_code operator_request_for(const char *name, uint64_t id);
enum walrus_code operator_set_shards(unsigned count, unsigned copies);

/* Repeats the request until the conversion has ended. */
void operator_convert(unsigned count, unsigned copies);

struct sim_node *operator_pick_member(void);
void operator_drain(void);
void operator_refill(void);

/* The moves back begin before the moves away have ended. */
void operator_drain_and_refill(void);

/* Up to SHARD_COUNT_MAX. */
void operator_add_shard(void);

/* For a fiber of the node. Opens a top-level topic, and creates it on that shard if it has no assignment. */
enum walrus_code operator_create_on(struct sim_node *node, uint64_t shard, const char *name,
                                    struct service_topic **topic, struct walrus_error *error);

/* ---- faults while the node runs on. They do nothing if it has no such copy. ---- */

/* A read finds damage, so the copy is unsound until it has compared its files with a peer's. */
void shard_faults_damage(struct sim_node *node, uint64_t shard);

/* A write fails, so the runner closes the replica and opens it again after a pause. */
void shard_faults_fail(struct sim_node *node, uint64_t shard);

/* For a runner that is about to claim a new shard. Its node may stand still until another one has founded the shard.
 */
void shard_faults_delay_claim(void);

/* For a runner whose action has failed. An operator empties a node that has lost files, if the message says so. */
void shard_faults_follow_advice(const struct walrus_error *error);

/* For a runner that is about to found a shard. */
void shard_faults_interrupt_founding(uint64_t shard);

/* For a thread that opens or exchanges a cursor handle. If it is a runner, an outage may begin. */
void shard_faults_interrupt_switch(void);

#endif
