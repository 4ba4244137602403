/* shard_wait.h - waits for a cluster or its shards to reach a state, with progress. */
#ifndef WALRUS_TOOLS_SHARD_WAIT_H
#define WALRUS_TOOLS_SHARD_WAIT_H

#include "tools/server/cluster_ask.h"

enum shard_goal {
    GOAL_STARTED,   /* every shard takes names */
    GOAL_BALANCED,  /* nothing is left to move */
    GOAL_FOUNDED,   /* the shard has a leader */
    GOAL_EMPTIED,   /* the node has no shard */
    GOAL_REMOVED,   /* the node is no member */
    GOAL_REDUNDANT, /* the cluster, with or without shards, survives the loss of any one node */
};

struct shard_wait {
    enum shard_goal goal;
    uint64_t node;
    uint64_t timeout_ms; /* 0: none */
    bool ends_with_node; /* the node that is asked exits when the goal is reached */
    uint64_t shard;
};

/* Returns an exit code. Says on standard error what it waits for when nothing has moved for a while. */
int shard_wait(const struct cli *cli, const struct shard_wait *wait);

/* The shards in the status that are not where they should be. */
size_t count_unsettled_shards(const json_t *status);

#endif
