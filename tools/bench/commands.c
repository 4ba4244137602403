/* The table of subcommands of walrus-bench, which shares main() with walrus. */
#include "tools/cli/bench_program.h"
#include "tools/cmd/commands.h"

const struct command *const commands[] = {
    &cmd_bench_writes,   &cmd_bench_reads, &cmd_bench_batch,   &cmd_bench_peers, &cmd_bench_reference,
    &cmd_bench_limits,   &cmd_bench_mount, &cmd_bench_cluster, &cmd_bench_kafka, &cmd_bench_open,
    &cmd_bench_topics,   &cmd_bench_scale, &cmd_bench_space,   &cmd_bench_all,   &cmd_bench_breadth,
    &cmd_complete_words, &cmd_version,     &cmd_help,
};

const size_t command_count = sizeof(commands) / sizeof(commands[0]);
