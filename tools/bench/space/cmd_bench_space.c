/* walrus bench space: its options, and its rows in turn. */
#include <stdlib.h>

#include "tools/bench/kafka/librdkafka.h"
#include "tools/bench/space/space.h"
#include "tools/bench/space/space_reads.h"
#include "tools/cli/bench_program.h"
#include "tools/cli/programs.h"

#define REPEATS_MAX 10000U
#define TOPICS_MAX 1000000U
#define RATE_MAX 100000U
#define DURATION_MIN_NS UINT64_C(10000000)
#define DURATION_MAX_NS UINT64_C(600000000000)
#define FRAME_BYTES ((size_t)512 << 10)

static const struct row {
    const char *name;
    int (*run)(struct space *space);
} rows[] = {
    {"bulk", space_row_bulk},       {"kafka", space_row_kafka},     {"lines", space_row_lines},
    {"topics", space_row_topics},   {"appends", space_row_appends}, {"jobs", space_row_jobs},
    {"cat", space_row_cat},         {"random", space_row_random},   {"memory", space_row_memory},
    {"steady", space_row_steady},   {"quiet", space_row_quiet},     {"grep", space_row_grep},
    {"readers", space_row_readers},
};

#define ROW_COUNT (sizeof(rows) / sizeof(rows[0]))

enum { KEY_RUNS = CLI_KEY_PRIVATE, KEY_REPEAT, KEY_DURATION, KEY_TOPICS, KEY_RATE };

/* The first argument is the file. */
static bool is_chosen(const struct cli *cli, const char *name)
{
    for (unsigned i = 1; i < cli->argument_count; i++) {
        if (strcmp(cli->arguments[i], name) == 0)
            return true;
    }
    return cli->argument_count == 1;
}

static void check_arguments(const struct cli *cli, struct argp_state *state)
{
    for (unsigned i = 1; i < cli->argument_count; i++) {
        size_t row = 0;

        while (row < ROW_COUNT && strcmp(rows[row].name, cli->arguments[i]) != 0)
            row++;
        if (row == ROW_COUNT)
            argp_error(state,
                       "unknown row '%s'; the rows are bulk, kafka, lines, topics, appends, jobs, cat, random, memory, "
                       "steady, quiet, grep and readers",
                       cli->arguments[i]);
    }
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct space *space = state->input;

    switch (key) {
    case KEY_RUNS:
        space->options.runs = (unsigned)bench_count_option(state, key, argument, 1, BENCH_RUNS_MAX);
        break;
    case KEY_REPEAT:
        space->repeats = bench_count_option(state, key, argument, 1, REPEATS_MAX);
        break;
    case KEY_TOPICS:
        space->topic_count = bench_count_option(state, key, argument, 1, TOPICS_MAX);
        break;
    case KEY_RATE:
        space->steady_rate = bench_count_option(state, key, argument, 1, RATE_MAX) * (uint64_t)SPACE_MB;
        break;
    case KEY_DURATION:
        space->duration_ns = cli_duration_option(state, "--duration", argument, DURATION_MIN_NS, DURATION_MAX_NS,
                                                 "a time from 10ms to 10m");
        break;
    case ARGP_KEY_END:
        check_arguments(space->bench.cli, state);
        break;
    default:
        return bench_parse_shared(key, argument, state, &space->options.shared);
    }
    return 0;
}

static int run_rows(struct space *space)
{
    const struct cli *cli = space->bench.cli;
    int status = space_load_input(space, cli->arguments[0]);

    if (status == CLI_OK && space->text_bytes < FRAME_BYTES)
        cli_note(cli, "the file is smaller than a frame of 512 KiB, so rows that repeat it compress too well");
    for (size_t i = 0; status == CLI_OK && i < ROW_COUNT; i++) {
        if (!is_chosen(cli, rows[i].name))
            continue;
        status = servers_begin(&space->bench);
        if (status == CLI_OK)
            status = rows[i].run(space);
        status = servers_end(&space->bench, status);
    }
    free(space->text);
    return status;
}

static int run_bench_space(struct cli *cli, int argc, char **argv)
{
    static struct space space = {
        .bench = {.options = &space.options, .context = &space.servers},
        .options.runs = 3,
        .repeats = 1,
        .topic_count = 1000,
        .steady_rate = 50 * (uint64_t)SPACE_MB,
        .duration_ns = (uint64_t)SPACE_DURATION_NS_DEFAULT,
    };

    space.bench.cli = cli;
    cli_parse(cli, argc, argv, &space);
    const char *problem = is_chosen(cli, "kafka") ? rdkafka_load() : NULL;
    if (problem != NULL)
        return cli_error(cli, CLI_UNAVAILABLE,
                         "cannot load librdkafka: %s; install it (apt-get install librdkafka1), or name other rows",
                         problem);
    int status = bench_directory_make(cli, space.options.shared.dir, space.bench.dir);
    if (status != CLI_OK)
        return status;
    (void)program_find("walrus", "..", BINDIR_FROM_PRIVATE_DIR, space.walrus);
    (void)unsetenv("WALRUS_INSTANCE_KEY");
    (void)unsetenv("WALRUS_COMPRESS"); /* each row chooses for itself */
    cli_catch_signals();
    status = run_rows(&space);
    bench_remove_tree(space.bench.dir);
    return status;
}

static const struct argp_option bench_space_options[] = {
    {"repeat", KEY_REPEAT, "N", 0, "use the file N times over, 1 to 10000 (default 1)", 0},
    {"duration", KEY_DURATION, "TIME", 0,
     "length of a run of appends or jobs; the rows that read, memory, steady and quiet grow with it (default 4s)", 0},
    {"runs", KEY_RUNS, "N", 0, "runs of each side of appends, jobs, cat and grep, 1 to 101 (default 3)", 0},
    {"topics", KEY_TOPICS, "N", 0, "topics of the rows topics, memory and quiet, 1 to 1000000 (default 1000)", 0},
    {"rate", KEY_RATE, "MB", 0, "megabytes per second of the row steady, 1 to 100000 (default 50)", 0},
    BENCH_TOUCH_OPTION,
    BENCH_DIR_OPTION,
    {0},
};

const struct command cmd_bench_space = {
    .name = "bench space",
    .summary = BENCH_SPACE_SUMMARY,
    .parse = parse,
    .arguments = "FILE [ROW...]",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc =
        "Stores the lines of FILE, and measures what compression saves and what it costs. All rows run by default. "
        "Use a file of more than 512 KiB, because some rows repeat it.\v"
        "bulk, kafka, lines: the disk space of the closed log after walrus compress, against gzip -6. The lines "
        "arrive in large writes to a mount, as records at the Kafka port, or in one write each. The row kafka needs "
        "librdkafka (apt-get install librdkafka1).\n\n"
        "topics: the disk space of many topics with 200 lines each.\n\n"
        "appends, jobs: the rate and the 99th percentile of the latency of one thread that uses the library, while "
        "the log packs a backlog, against the same log without compression.\n\n"
        "cat: cat of a packed topic on a new mount, against zcat and against an unpacked topic; repeated "
        "cat and sed, against a plain file; and walrus cat of a range, against the whole topic.\n\n"
        "grep: the same for grep, against zstdcat | grep; and walrus grep, against grep and ripgrep on a plain file. "
        "It is skipped if zstd is not installed.\n\n"
        "readers: the frames that are decoded when 64 topics are read side by side in pieces of 4 KiB, against one "
        "topic after the other, and the memory that a daemon needs for that.\n\n"
        "random: the frames that one read of 4 KiB decodes.\n\n"
        "memory: how much compression adds to the peak of a daemon's resident memory, with 4 topics and with "
        "many.\n\n"
        "steady: a writer and the packer share one core for five durations, with a delay of one duration. Packing "
        "keeps up if the input that is not yet packed stays near the delay. The row then offers four times the "
        "rate.\n\n"
        "quiet: topics that get few lines, for weeks of a simulated clock and without walrus compress. The result "
        "is the disk space on the worst day, against an allowance of 1.5 times gzip -6 plus 128 KiB a topic.\n\n"
        "--json: one object per result: what, value, unit, detail.",
    .options = bench_space_options,
    .run = run_bench_space,
};
