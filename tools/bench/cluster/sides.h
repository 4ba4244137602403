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

#define LISTED_TOPICS 2000u

/* Times `ls -l` on the mounts of a follower and of a single node, in turn and `runs` times. Returns an exit code. */
int nodes_measure_listing(struct bench *bench, unsigned runs, double *on_follower, double *on_single);

struct nodes_memory {
    uint64_t replicating_bytes; /* the highest peak of resident memory among the three nodes */
    uint64_t joining_bytes;     /* the same among all four, after a new node has caught up */
    uint64_t payload_bytes;
    double catch_up_s;
};

/* Replicates bench->limit_per_thread entries for each thread, then lets a fourth node join. Returns an exit code. */
int nodes_measure_memory(struct bench *bench, struct nodes_memory *memory);

/* ---- remote.c: a remote mount ---- */

#define REMOTE_FOLLOWERS 1000U

#define DELAYED_TOPICS 100U
#define DELAYED_WORKERS 8U
#define DELAYED_JOBS 50U                      /* of each worker */
#define DELAYED_CAT_BYTES UINT64_C(100000000) /* at most */

/* What is timed on a mount behind a delay. */
enum delayed_work { DELAYED_LISTING, DELAYED_LINES, DELAYED_CAT, DELAYED_WORKER, DELAYED_ALL_WORKERS, DELAYED_COUNT };

struct remote_figures {
    double append_s[2][BENCH_RUNS_MAX]; /* of `cat >>`, on the leader's own mount and on the remote one */
    double read_s[2][BENCH_RUNS_MAX];
    double round_trips; /* of one `echo >>` */
    double connections; /* that the mount has made by the time it has served its followers */
    double delayed_s[DELAYED_COUNT][BENCH_RUNS_MAX];
    uint64_t delayed_cat_bytes;
};

/*
 * Appends and reads `bytes` on each mount, in turn and `runs` times. Unless `delay_ns` is 0, it then times a further
 * mount with that round trip. Returns an exit code.
 */
int remote_measure(struct bench *bench, unsigned runs, uint64_t bytes, uint64_t delay_ns,
                   struct remote_figures *figures);

/* ---- bare_raft.c: libraft with a state machine that does nothing ---- */

/* Returns false if walrus was built without libraft. */
bool bare_raft_side(bool many, struct bench_side *side);

/* ---- nats_replicas.c: a JetStream stream with three replicas ---- */

struct bench_side nats_replicas_side(const struct bench *bench, bool many);

#endif
