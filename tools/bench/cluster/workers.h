/* workers.h - the rows of `walrus bench cluster` in which each thread is a worker on .work. */
#ifndef WALRUS_BENCH_WORKERS_H
#define WALRUS_BENCH_WORKERS_H

#include "tools/bench/common/bars.h"
#include "tools/bench/compare/bench.h"

#define WORKERS_MAX 64U

/* Each prints its results or why it failed, and returns an exit code. */

/* One server with 1, 8 and 64 workers, unless `only_workers` gives their number. It adds a bar for each rate. */
int workers_against_peers(struct bench *bench, unsigned only_workers, bool with_nats, struct bars *bars);

int workers_against_writers(struct bench *bench); /* on the leader of three nodes, and on a follower */

#endif
