/* walrus bench kafka: its options, and its rows in turn. */
#include <stdlib.h>

#include "tools/bench/cluster/servers.h"
#include "tools/bench/kafka/librdkafka.h"
#include "tools/bench/kafka/rows.h"
#include "tools/cli/bench_program.h"

#define CONNECTIONS_MAX 50000U
#define PARTITIONS_MAX 1000000U
#define CONNECTION_PARTITIONS_MAX 1000U /* keeps a request below the server's limit */

struct kafka_bench {
    struct bench bench;
    struct bench_options options;
    struct servers servers;
    uint64_t connections;
    uint64_t partitions;
    bool wants_rates, wants_memory;
};

enum { KEY_RUNS = CLI_KEY_PRIVATE, KEY_ENTRIES, KEY_CONNECTIONS, KEY_PARTITIONS };

static void check_arguments(struct kafka_bench *kafka, struct argp_state *state)
{
    const struct cli *cli = kafka->bench.cli;

    kafka->wants_rates = kafka->wants_memory = cli->argument_count == 0;
    for (unsigned i = 0; i < cli->argument_count; i++) {
        if (strcmp(cli->arguments[i], "rates") == 0)
            kafka->wants_rates = true;
        else if (strcmp(cli->arguments[i], "memory") == 0)
            kafka->wants_memory = true;
        else
            argp_error(state, "unknown row '%s'; the rows are rates and memory", cli->arguments[i]);
    }
    if (kafka->partitions < kafka->connections || kafka->partitions > kafka->connections * CONNECTION_PARTITIONS_MAX)
        argp_error(state, "each connection needs 1 to %u partitions; change --connections or --partitions",
                   CONNECTION_PARTITIONS_MAX);
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct kafka_bench *kafka = state->input;

    switch (key) {
    case KEY_RUNS:
        kafka->options.runs = (unsigned)bench_count_option(state, key, argument, 1, BENCH_RUNS_MAX);
        return 0;
    case KEY_ENTRIES:
        kafka->options.entries = bench_count_option(state, key, argument, 1, INT64_MAX);
        return 0;
    case KEY_CONNECTIONS:
        kafka->connections = bench_count_option(state, key, argument, 1, CONNECTIONS_MAX);
        return 0;
    case KEY_PARTITIONS:
        kafka->partitions = bench_count_option(state, key, argument, 1, PARTITIONS_MAX);
        return 0;
    case ARGP_KEY_END:
        check_arguments(kafka, state);
        return 0;
    default:
        return bench_parse_shared(key, argument, state, &kafka->options.shared);
    }
}

static int run_rows(struct kafka_bench *kafka)
{
    int status = bench_allocate(&kafka->bench);

    kafka->bench.limit_per_thread = kafka->options.entries;
    if (status == CLI_OK && kafka->wants_rates)
        status = kafka_rates_run(&kafka->bench);
    if (status == CLI_OK && kafka->wants_memory)
        status = kafka_memory_run(&kafka->bench, (unsigned)kafka->connections, (unsigned)kafka->partitions);
    bench_release(&kafka->bench);
    return status;
}

static int run_bench_kafka(struct cli *cli, int argc, char **argv)
{
    static struct kafka_bench kafka = {
        .bench = {.options = &kafka.options,
                  .context = &kafka.servers,
                  .threads = 1,
                  .topic_count = 1,
                  .sync.mode = WALRUS_SYNC_EACH},
        .options = {.entries = 1000000, .min_bytes = KAFKA_VALUE_BYTES, .max_bytes = KAFKA_VALUE_BYTES, .runs = 5},
        .connections = 1000,
        .partitions = 10000,
    };

    kafka.bench.cli = cli;
    cli_parse(cli, argc, argv, &kafka);
    const char *problem = kafka.wants_rates ? rdkafka_load() : NULL;
    if (problem != NULL)
        return cli_error(cli, CLI_UNAVAILABLE, "cannot load librdkafka: %s; install it (apt-get install librdkafka1)",
                         problem);
    int status = bench_directory_make(cli, kafka.options.shared.dir, kafka.bench.dir);
    if (status != CLI_OK)
        return status;
    unsetenv("WALRUS_INSTANCE_KEY");
    cli_catch_signals();
    status = run_rows(&kafka);
    bench_remove_tree(kafka.bench.dir);
    return status;
}

static const struct argp_option bench_kafka_options[] = {
    {"runs", KEY_RUNS, "N", 0, "runs of each side, 1 to 101 (default 5)", 0},
    {"entries", KEY_ENTRIES, "N", 0, "records in a run, at least 1 (default 1000000)", 0},
    {"connections", KEY_CONNECTIONS, "N", 0, "connections of the row memory, 1 to 50000 (default 1000)", 0},
    {"partitions", KEY_PARTITIONS, "N", 0, "partitions of the row memory, 1 to 1000000 (default 10000)", 0},
    BENCH_TOUCH_OPTION,
    BENCH_DIR_OPTION,
    {0},
};

const struct command cmd_bench_kafka = {
    .name = "bench kafka",
    .summary = BENCH_KAFKA_SUMMARY,
    .parse = parse,
    .arguments = "[ROW...]",
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc =
        "Starts walrus serve with a Kafka port on 127.0.0.1, and measures it with values of 100 bytes. The rows are "
        "rates and memory; both run by default.\v"
        "rates: one librdkafka client produces to walrus, produces to librdkafka's mock broker, and consumes from "
        "walrus, in turn. It checks every offset and value. The row also compares the server's CPU time with the "
        "client's. The producer has its default settings, so walrus syncs before it acknowledges; the mock does "
        "not. This row needs librdkafka (apt-get install librdkafka1).\n\n"
        "memory: all connections at once produce 100 records to each of their partitions, and then fetch them. The "
        "result is the peak of the server's resident memory.\n\n"
        "--json: one object per side, as bench writes prints; then one object per result: what, value, unit, detail.",
    .options = bench_kafka_options,
    .run = run_bench_kafka,
};
