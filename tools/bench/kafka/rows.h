/* rows.h - the rows of `walrus bench kafka`. Each prints its results or why it failed, and returns an exit code. */
#ifndef WALRUS_BENCH_KAFKA_ROWS_H
#define WALRUS_BENCH_KAFKA_ROWS_H

#include "tools/bench/compare/bench.h"

#define KAFKA_VALUE_BYTES 100U

/* bench->context must be a struct servers. Needs rdkafka_load(). */
int kafka_rates_run(struct bench *bench);

/* bench->context must be a struct servers. */
int kafka_memory_run(struct bench *bench, unsigned connections, unsigned partitions);

#endif
