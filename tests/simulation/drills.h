/*
 * drills.h - calls for the scripted part of a scenario.
 *
 * Random faults show that nothing forbidden happens. A drill shows that the right thing does happen, and in time: it
 * causes one fault in a healthy cluster without shards, and expects one outcome. None of these is for a node's fiber.
 */
#ifndef WALRUS_SIMULATION_DRILLS_H
#define WALRUS_SIMULATION_DRILLS_H

#include "tests/simulation/simulation.h"

#define DRILL_ENTRY_BYTES 1500 /* a few fill a block */

/* Waits until the condition holds, and fails with the message after `bound_ms`. */
#define DRILL_AWAIT(condition, bound_ms, ...)                                                                          \
    for (uint64_t drill_end_ms = sim_now_ms() + (bound_ms); !(condition); sim_sleep_ms(5))                             \
    SIM_CHECK(sim_now_ms() < drill_end_ms, __VA_ARGS__)

/* Ends the delays and losses that go on after the faults, so that a drill can rely on its timeouts. */
void drill_begin(void);

/* The node's only replica, or NULL. It is valid until the caller blocks. */
struct replica *drill_replica(const struct sim_node *node);

/* The node that leads. It waits for one. */
struct sim_node *drill_leader(void);

/* The next one of the first nodes, in a circle. */
struct sim_node *drill_next(const struct sim_node *node);

/* Cuts the node off from all others, until network_heal(). NULL stands for the machine of the clients. */
void drill_isolate(const struct sim_node *node);

/* Kills the node, which stays down until node_start(). */
void drill_hold_down(struct sim_node *node);

void drill_create_topic(const char *name, struct walrus_retention retention);

/* Appends DRILL_ENTRY_BYTES that begin with `text`. WALRUS_E_TIMED_OUT if the node does not run. */
enum walrus_code drill_append(struct sim_node *node, const char *topic, const char *text);
enum walrus_code drill_trim(struct sim_node *node, const char *topic, uint64_t sequence);

/* Of a current read. */
struct walrus_topic_info drill_info(struct sim_node *node, const char *topic);

/* Reads all entries of the topic through the node, and fails unless each begins with `text`. Returns their count. */
uint64_t drill_read(struct sim_node *node, const char *topic, const char *text);

#endif
