/*
 * history.h - what the clients have asked and seen. Each call checks its news against all that is known.
 *
 * A topic is known by its place in sim.settings.topics. Each append has a number, which its payload begins with.
 */
#ifndef WALRUS_SIMULATION_HISTORY_H
#define WALRUS_SIMULATION_HISTORY_H

#include "tests/simulation/simulation.h"

#define PAYLOAD_BYTES_MIN 8

/* Fills the payload, and returns the number of the append. */
uint64_t history_begin_append(unsigned topic, uint8_t *payload, size_t length);

/* In some runs with jobs, the consumers' group is ordered, and entries have keys and due times. */
bool history_orders_jobs(void);

/* The metadata of an append. It is empty in the other runs. */
struct walrus_slice history_metadata(uint64_t append);

/* Says that two appends are one batch, so that neither may exist without the other. */
void history_join(uint64_t append, uint64_t other);

/* Without either call, the outcome is unknown. */
void history_acknowledge(uint64_t append, uint64_t sequence);
void history_refuse(uint64_t append);

/* Waits for the next acknowledgement of an append, at most until the deadline. */
void history_await_acknowledgement(uint64_t deadline_ms);

/* One past the last entry that was acknowledged. Every read that begins now must reach it. */
uint64_t history_end(unsigned topic);

void history_see(unsigned topic, const struct walrus_entry *entry);

/* A consumer's hold on one job. */
struct hold {
    const struct sim_node *node; /* NULL: the consumer is remote */
    uint64_t end_count;          /* of that node */
    unsigned topic;
    uint64_t sequence;
    uint64_t asked_ns;                      /* when the take began */
    uint64_t stamps_ns[SIM_SHARDS_MAX + 1]; /* the newest of each shard at that time */
    uint64_t taken_ns;
    uint64_t answered_ns; /* when the answer began; 0: not yet */
};

/* Before a take. Sets all that is known of the hold by then. */
void history_begin_take(struct hold *hold, const struct sim_node *node, unsigned topic);

/* These come before a replica applies an entry with this time, or takes back the jobs of a silent node or client. */
void history_note_stamp(uint64_t shard, uint64_t time_ns);
void history_note_release(const struct sim_node *node); /* NULL: of a client's session */

/*
 * Whether only the consumer's own answer can have ended the hold: its process lives, its lease has not run out by the
 * cluster's time, and the cluster has not released its node or its session.
 */
bool history_is_certain(const struct hold *hold);

/* The take has returned the job. The history keeps the pointer. */
void history_take(struct hold *hold);

/* The consumer is about to acknowledge the job. From now on, the next job of its key may start. */
void history_begin_finish(const struct hold *hold);

/* Its acknowledgement has succeeded. */
void history_finish(const struct hold *hold);

/* After all entries of all topics were seen. */
void history_check_batches(void);

#endif
