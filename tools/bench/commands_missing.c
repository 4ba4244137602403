/* commands_missing.c - takes the place of the benchmarks of servers in a build without network/. */
#include "tools/cli/network_missing.h"
#include "tools/cmd/commands.h"

NETWORK_COMMAND(cmd_bench_cluster, "bench cluster");
NETWORK_COMMAND(cmd_bench_kafka, "bench kafka");
