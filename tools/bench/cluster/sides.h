/*
 * sides.h - what `walrus bench cluster` compares. Each side starts three replicas on loopback, appends to one topic on
 * their leader, and then checks the number of entries. bench->context must be a struct servers.
 * With `many`, each thread has options->batch_entries in flight; otherwise one.
 */
#ifndef WALRUS_BENCH_SIDES_H
#define WALRUS_BENCH_SIDES_H

#include "tools/bench/cluster/servers.h"

/* ---- nodes.c: `walrus serve` ---- */

struct bench_side nodes_side_batches(void);   /* through the control socket */
struct bench_side nodes_side_puts(bool many); /* over TCP */

/* Starts three nodes after servers_begin(), whose exit code is `status`. Returns an exit code. */
int nodes_start(struct bench *bench, int status);

/* Starts the node with the id `index` + 1, and does not wait for it. Returns an exit code. */
int nodes_start_one(struct bench *bench, unsigned index);

/* The highest peak of resident memory among the first nodes. */
uint64_t nodes_peak_bytes(const struct bench *bench, unsigned node_count);

/* Kills the leader, and measures how long a PUT on a follower then takes. Returns an exit code. */
int nodes_measure_failover(struct bench *bench, double *seconds);

struct nodes_memory {
    uint64_t replicating_bytes; /* the highest peak of resident memory among the three nodes */
    uint64_t joining_bytes;     /* the same among all four, after a new node has caught up */
    uint64_t payload_bytes;
    double catch_up_s;
};

/* Replicates bench->limit_per_thread entries for each thread, then lets a fourth node join. Returns an exit code. */
int nodes_measure_memory(struct bench *bench, struct nodes_memory *memory);

/* ---- bare_raft.c: libraft with a state machine that does nothing ---- */

/* Returns false if walrus was built without libraft. */
bool bare_raft_side(bool many, struct bench_side *side);

/* ---- nats_replicas.c: a JetStream stream with three replicas ---- */

struct bench_side nats_replicas_side(const struct bench *bench, bool many);

#endif
