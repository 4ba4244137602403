/*
 * lagging_cluster.h - two nodes in one thread, each with the real router and directory, and a copy of every shard.
 *
 * A copy lags as far as Raft allows: it applies the other node's changes only at a barrier or before a change of its
 * own. So each missing barrier gives a stale answer. race_run() interrupts a piece of work before each of its calls.
 */
#ifndef WALRUS_TESTS_LAGGING_CLUSTER_H
#define WALRUS_TESTS_LAGGING_CLUSTER_H

#include "network/cluster/shards/node_state.h"
#include "tests/service/conformance/cases.h"
#include "tests/support/stand_in.h"

#define LAGGING_SHARDS 2

struct lagging_copy {
    struct replica replica; /* has only its id, its service, its fence and its count of mutations */
    size_t applied_count;
    bool loses_trims; /* they time out, and are never applied */
    bool is_cut_off;  /* changes and strict barriers time out, and other reads are stale */
};

struct lagging_node {
    struct cluster_node node;
    struct service *router;
    struct lagging_copy copies[LAGGING_SHARDS + 1];
};

/* A race interrupts the work of `near`. Its rival works on `far`. */
extern struct lagging_node *near;
extern struct lagging_node *far;

/* Changes are stamped so much earlier than the present. */
extern uint64_t lagging_age_ns;

/* The clock of each shard is slow by this much in addition. */
extern uint64_t lagging_slow_ns[LAGGING_SHARDS + 1];

/* Copies apply their changes at this level. Let them catch up before it changes. */
extern uint8_t lagging_level;

/* Unless it is 0, a read of the layout without a barrier finds only so many shards. */
extern unsigned lagging_old_shard_count;

/* What each node knows of the others. At first it knows none. */
extern struct neighbors lagging_neighbors;

/* For cmocka. At first `near` gives new names to shard 1, and `far` to shard 2. */
int lagging_open(void **state);
int lagging_close(void **state);

void lagging_choose_shard(struct lagging_node *node, uint64_t shard);
void lagging_catch_up(struct lagging_node *node);

/* The node's router does not reach a hidden shard, so even its plain reads fail. */
void lagging_hide_shard(struct lagging_node *node, uint64_t shard);
void lagging_show_shard(struct lagging_node *node, uint64_t shard);

/* lagging_close() removes the folder. */
void lagging_make_folder(const char *name, char path[PATH_MAX]);

/* Recovers the shard from the copy of `near`. The copy of `far` is cut off for good. */
void lagging_set_back(uint64_t shard);

static inline struct service *copy_of(const struct lagging_node *node, uint64_t shard)
{
    return node->copies[shard].replica.service;
}

enum mishap {
    MISHAP_PAUSE = 1,      /* the work stands still while the rival runs */
    MISHAP_DEATH = 2,      /* its node loses all shards, and the rival runs */
    MISHAP_LOST_REPLY = 4, /* one of its changes is applied but times out, and the rival runs */
    MISHAP_TIMEOUT = 8,    /* the rival runs, and one change or strict barrier times out without any effect */
    MISHAP_ANY = 15
};

struct race {
    unsigned mishaps;
    void (*set_up)(void);
    void (*work)(struct lagging_node *node);
    void (*rival)(struct lagging_node *node);
    void (*judge)(void); /* `near` has its shards back, but has not caught up */
};

/* Runs the race in a new cluster for each mishap at each call of the work. Each mishap must strike at least once. */
void race_run(struct race race);

/* The same, and then with the work and the rival exchanged. */
void race_run_both_ways(struct race race);

#endif
