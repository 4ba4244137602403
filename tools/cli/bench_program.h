/*
 * bench_program.h - the benchmarks are a program of their own, walrus-bench. `walrus` knows only their names and
 * summaries, and hands everything else to that program, which takes the same arguments.
 */
#ifndef WALRUS_TOOLS_BENCH_PROGRAM_H
#define WALRUS_TOOLS_BENCH_PROGRAM_H

#include "tools/cli/cli.h"

#define BENCH_WRITES_SUMMARY "measure appends against plain files"
#define BENCH_READS_SUMMARY "measure reading and consuming against plain files"
#define BENCH_BATCH_SUMMARY "measure batch appends against plain files"
#define BENCH_PEERS_SUMMARY "measure appends against RocksDB, Redis and NATS"
#define BENCH_REFERENCE_SUMMARY "run the Rust crate's benchmarks on walrus"
#define BENCH_LIMITS_SUMMARY "measure what this machine can do without walrus"
#define BENCH_MOUNT_SUMMARY "measure the mount against plain files"
#define BENCH_BREADTH_SUMMARY "measure daily commands through every interface"
#define BENCH_CLUSTER_SUMMARY "measure three nodes against bare libraft and NATS"
#define BENCH_KAFKA_SUMMARY "measure the Kafka port against librdkafka's mock broker"
#define BENCH_SPACE_SUMMARY "measure compression against gzip, on a file of lines"
#define BENCH_OPEN_SUMMARY "measure how long a large log takes to open"
#define BENCH_TOPICS_SUMMARY "measure a log with many topics"
#define BENCH_SCALE_SUMMARY "measure how costs change as a log grows"
#define BENCH_ALL_SUMMARY "run every benchmark and draw the results"

extern const struct command cmd_bench_cluster;
extern const struct command cmd_bench_kafka;
extern const struct command cmd_bench_space;

/* The `run` of each benchmark in walrus. Replaces this process, and returns an exit code only if that fails. */
int bench_program_run(struct cli *cli, int argc, char **argv);

/*
 * If `command` is a benchmark, replaces this process by walrus-bench, which prints the completions of word number
 * `current`. Otherwise, or if that program is missing, returns and prints nothing.
 */
void bench_program_complete(const struct command *command, char **words, unsigned word_count, unsigned current);

#endif
