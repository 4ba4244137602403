/* walrus bench scale: options, and the sizes to measure. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/bench_program.h"
#include "tools/cmd/commands.h"
#include "tools/bench/common/gnuplot.h"
#include "tools/bench/scale/scale.h"

#define LEAST_BYTES ((uint64_t)1 << 20)
#define STEP 10u

struct arguments {
    struct cli *cli;
    struct scale_options options;
};

enum { KEY_BYTES = CLI_KEY_PRIVATE, KEY_TOPICS, KEY_GROUPS };

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct arguments *arguments = state->input;
    struct scale_options *options = &arguments->options;
    bool valid = true;

    switch (key) {
    case BENCH_KEY_DIR:
        options->dir = argument;
        return 0;
    case BENCH_KEY_CSV:
        options->csv_path = argument;
        return 0;
    case BENCH_KEY_PLOT:
        options->plot_path = argument;
        gnuplot_require(state);
        return 0;
    case KEY_BYTES:
        valid = cli_parse_bytes(argument, &options->most_bytes);
        break;
    case KEY_TOPICS:
        valid = cli_parse_u64(argument, &options->most_topics) && options->most_topics <= 1000000;
        break;
    case KEY_GROUPS:
        valid = cli_parse_u64(argument, &options->most_groups) && options->most_groups <= 100000;
        break;
    default:
        return ARGP_ERR_UNKNOWN;
    }
    if (!valid)
        bench_reject(state, key, argument);
    return 0;
}

/* How long a size takes in milliseconds, roughly: only the share of the whole matters. */
struct axis {
    uint64_t least;
    uint64_t most;
    int (*measure)(struct scale *scale, uint64_t size);
    double fixed_ms;
    double size_ms;
};

static double weight_of(const struct axis *axis)
{
    double weight = 0;

    for (uint64_t size = axis->least; size <= axis->most; size *= STEP)
        weight += axis->fixed_ms + axis->size_ms * (double)size;
    return weight;
}

/* Sizes from the least on, each ten times the one before, up to the most. */
static int grow(struct scale *scale, const struct axis *axis)
{
    int status = CLI_OK;

    for (uint64_t size = axis->least; size <= axis->most && status == CLI_OK; size *= STEP) {
        status = axis->measure(scale, size);
        bench_remove_tree(scale->dir);
        scale->weight_done += axis->fixed_ms + axis->size_ms * (double)size;
        progress_update(&scale->progress, (uint64_t)(1000 * scale->weight_done / scale->weight));
        if (cli_stop_signal() != 0)
            return CLI_TIMEOUT;
    }
    return status;
}

static int run(struct scale *scale)
{
    const struct scale_options *options = scale->options;
    char top[BENCH_PATH_BYTES];
    int status = bench_directory_make(scale->cli, options->dir, top);

    if (status != CLI_OK)
        return status;
    snprintf(scale->dir, sizeof(scale->dir), "%.4000s/log", top);
    const struct axis axes[] = {{LEAST_BYTES, options->most_bytes, scale_by_bytes, 80, 1e-6},
                                {1, options->most_topics, scale_by_topics, 80, 0.04},
                                {1, options->most_groups, scale_by_groups, 80, 0.2}};
    for (size_t i = 0; i < sizeof(axes) / sizeof(axes[0]); i++)
        scale->weight += weight_of(&axes[i]);
    progress_begin(&scale->progress, "scale", false, 1000);
    for (size_t i = 0; i < sizeof(axes) / sizeof(axes[0]) && status == CLI_OK; i++)
        status = grow(scale, &axes[i]);
    progress_end(&scale->progress);
    if (status == CLI_OK)
        status = scale_report(scale);
    bench_remove_tree(top);
    return status;
}

static int run_bench_scale(struct cli *cli, int argc, char **argv)
{
    struct arguments arguments = {
        .cli = cli, .options = {.most_bytes = (uint64_t)1 << 30, .most_topics = 100000, .most_groups = 1000}};
    static struct scale scale;

    cli_parse(cli, argc, argv, &arguments);
    cli_catch_signals();
    scale.cli = cli;
    scale.options = &arguments.options;
    return run(&scale);
}

static const struct argp_option bench_scale_options[] = {
    {"bytes", KEY_BYTES, "BYTES", 0, "grow a log from 1M to this size, tenfold each step (default 1G; 0: skip)", 0},
    {"topics", KEY_TOPICS, "N", 0, "grow the number of topics to N, tenfold each step (default 100000; 0: skip)", 0},
    {"groups", KEY_GROUPS, "N", 0, "grow the number of groups to N, tenfold each step (default 1000; 0: skip)", 0},
    BENCH_DIR_OPTION,
    BENCH_CSV_OPTION("write the results as CSV: axis,size,operation,ns"),
    BENCH_PLOT_OPTION,
    {0},
};

const struct command cmd_bench_scale = {
    .name = "bench scale",
    .summary = BENCH_SCALE_SUMMARY,
    .parse = parse,
    .doc = "Measures what an operation costs as the log, the number of topics, or the number of groups grows. The last "
           "column compares it with the smallest size; x 1.00 means no change.\v"
           "--json: one object per result: axis, size, operation, ns.",
    .options = bench_scale_options,
    .run = run_bench_scale,
};
