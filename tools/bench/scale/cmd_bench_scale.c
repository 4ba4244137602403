/* walrus bench scale: options, and the sizes to measure. */
#include <errno.h>

#include "tools/cli/bench_program.h"
#include "tools/cmd/commands.h"
#include "tools/bench/scale/scale.h"

#define LEAST_BYTES ((uint64_t)1 << 20)
#define STEP 10u

enum { KEY_BYTES = CLI_KEY_PRIVATE, KEY_TOPICS, KEY_GROUPS };

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct scale_options *options = state->input;

    switch (key) {
    case KEY_BYTES:
        if (!cli_parse_bytes(argument, &options->most_bytes))
            bench_reject(state, key, argument);
        return 0;
    case KEY_TOPICS:
        options->most_topics = bench_count_option(state, key, argument, 0, 1000000);
        return 0;
    case KEY_GROUPS:
        options->most_groups = bench_count_option(state, key, argument, 0, 100000);
        return 0;
    default:
        return bench_parse_shared(key, argument, state, &options->shared);
    }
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
    int status = bench_directory_make(scale->cli, options->shared.dir, top);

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
    struct scale_options options = {.most_bytes = (uint64_t)1 << 30, .most_topics = 100000, .most_groups = 1000};
    static struct scale scale;

    cli_parse(cli, argc, argv, &options);
    cli_catch_signals();
    scale.cli = cli;
    scale.options = &options;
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
