/* The benchmarks as walrus lists them. Their options and their work are in tools/bench. */
#include "tools/cli/bench_program.h"
#include "tools/cmd/commands.h"

#define BENCHMARK(word, text)                                                                                          \
    const struct command cmd_bench_##word = {.name = "bench " #word, .summary = (text), .run = bench_program_run}

BENCHMARK(writes, BENCH_WRITES_SUMMARY);
BENCHMARK(reads, BENCH_READS_SUMMARY);
BENCHMARK(batch, BENCH_BATCH_SUMMARY);
BENCHMARK(peers, BENCH_PEERS_SUMMARY);
BENCHMARK(reference, BENCH_REFERENCE_SUMMARY);
BENCHMARK(limits, BENCH_LIMITS_SUMMARY);
BENCHMARK(mount, BENCH_MOUNT_SUMMARY);
BENCHMARK(breadth, BENCH_BREADTH_SUMMARY);
BENCHMARK(cluster, BENCH_CLUSTER_SUMMARY);
BENCHMARK(kafka, BENCH_KAFKA_SUMMARY);
BENCHMARK(space, BENCH_SPACE_SUMMARY);
BENCHMARK(open, BENCH_OPEN_SUMMARY);
BENCHMARK(topics, BENCH_TOPICS_SUMMARY);
BENCHMARK(scale, BENCH_SCALE_SUMMARY);
BENCHMARK(all, BENCH_ALL_SUMMARY);
