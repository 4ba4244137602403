/* spread.h - the row `scale` of `walrus bench cluster`: how storage and work spread over the nodes of shards. */
#ifndef WALRUS_BENCH_SPREAD_H
#define WALRUS_BENCH_SPREAD_H

#include "tools/bench/cluster/servers.h"

#define SPREAD_WRITERS 36U

enum spread_load { LOAD_TOPICS, LOAD_PARTITIONS, LOAD_HOT, LOAD_COUNT };
enum spread_cost { COST_STORED, COST_WRITTEN, COST_CPU, COST_COUNT }; /* bytes, bytes and seconds */

struct spread_cluster {
    unsigned nodes;
    unsigned shards; /* 0: none */
    uint64_t bytes;  /* of each load */
};

struct spread_result {
    double busiest[COST_COUNT]; /* the highest of any node, for each cost apart */
    double seconds;             /* until the last write returned */
};

/* These start a cluster, write through remote mounts, check the sizes, and stop it. They return an exit code. */

/* Runs the first `load_count` loads in turn. */
int spread_measure(struct bench *bench, const struct spread_cluster *cluster, unsigned load_count,
                   struct spread_result results[]);

struct spread_footprint {
    uint64_t peak_bytes; /* of resident memory, while every shard is written to */
    double idle_cpu;     /* afterwards, as a share of one CPU */
};

/* Lets the cluster rest for `rest_ns`, and then measures the CPU for as long again. Reports the highest of any node. */
int spread_measure_footprint(struct bench *bench, const struct spread_cluster *cluster, uint64_t rest_ns,
                             struct spread_footprint *footprint);

#endif
