/* walrus bench reference: options, the reference's variables, its five scenarios in turn, and what came of them. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "tools/cli/bench_program.h"
#include "tools/cmd/commands.h"
#include "tools/bench/common/gnuplot.h"
#include "tools/bench/common/live.h"
#include "tools/bench/reference/reference.h"

#define SECOND_NS ((uint64_t)1000000000)
#define LARGE_BYTES ((uint64_t)100 << 10)
#define NOT_GIVEN UINT64_MAX

/* What each scenario does where nobody says otherwise: as the reference's has it. */
static const struct {
    unsigned threads; /* 0: the range */
    uint64_t duration_s;
    uint64_t batch_entries;
    uint64_t min_bytes;
    uint64_t max_bytes;
    void (*tick)(struct bench *bench, double elapsed_s, uint64_t entries, uint64_t bytes);
} defaults[REFERENCE_SCENARIOS] = {
    [REF_WRITES] = {10, 120, 1, 500, 1024, reference_tick_writes},
    [REF_READS] = {5, 60, 2000, LARGE_BYTES, LARGE_BYTES, reference_tick_reads},
    [REF_SCALING] = {0, 30, 1, 500, 1024, reference_tick_scaling},
    [REF_BATCH] = {16, 120, 2000, 500, 1024, reference_tick_batch},
    [REF_BATCH_SCALING] = {0, 30, 256, 500, 1024, reference_tick_scaling},
};

struct reference {
    struct cli *cli;
    struct bench_options options;
    unsigned threads_first; /* of scaling */
    unsigned threads_last;
    uint64_t duration_ns; /* NOT_GIVEN: as above */
    uint64_t write_duration_ns;
    uint64_t read_duration_ns;
    uint64_t batch_entries;
    struct walrus_sync_policy sync;
    const char *output;
    const char *format; /* of the pictures, or NULL */
    bool wanted[REFERENCE_SCENARIOS];
    struct bench bench;
    struct bench_scenario scenario;
    struct reference_rows rows;
    struct progress progress;
    FILE *latencies;
};

/* ---- what came of a phase ---------------------------------------------------------------------------------------- */

static void report(struct reference *reference, enum reference_scenario which, const char *phase, double elapsed_s,
                   uint64_t entries, uint64_t bytes)
{
    const struct histogram *latency = &reference->scenario.sides[0].latency;
    const char *name = reference_names[which];
    double rate = elapsed_s > 0 ? (double)entries / elapsed_s : 0;
    double megabytes = elapsed_s > 0 ? (double)bytes / elapsed_s / 1e6 : 0;
    double dirty = reference->rows.dirty_percent_max;
    uint64_t p50 = histogram_quantile(latency, 0.5);
    uint64_t p99 = histogram_quantile(latency, 0.99);
    uint64_t p999 = histogram_quantile(latency, 0.999);
    unsigned threads = reference->bench.threads;
    char sync[TIME_TEXT_MAX];

    progress_hide(&reference->progress);
    walrus_sync_policy_text(&reference->sync, sync);
    fprintf(reference->latencies, "%s,%s,%u,%s,%.0f,%.3f,%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",%.2f\n", name,
            phase, threads, sync, rate, megabytes, p50, p99, p999, latency->max_ns, dirty);
    if (reference->cli->json)
        out_json(&std_out, json_pack("{s:s, s:s, s:i, s:s, s:f, s:o, s:f, s:f, s:o, s:o, s:o, s:o, s:f}", "scenario",
                                     name, "phase", phase, "threads", (int)threads, "sync", sync, "seconds", elapsed_s,
                                     "entries", json_u64(entries), "entries_per_second", rate, "megabytes_per_second",
                                     megabytes, "p50_ns", json_u64(p50), "p99_ns", json_u64(p99), "p999_ns",
                                     json_u64(p999), "max_ns", json_u64(latency->max_ns), "dirty_percent_max", dirty));
    else
        out_printf(&std_out, "%-14s %-6s %4u %12.0f %9.1f %9.1f %9.1f %9.1f %10.1f %7.2f\n", name, phase, threads, rate,
                   megabytes, (double)p50 / 1e3, (double)p99 / 1e3, (double)p999 / 1e3, (double)latency->max_ns / 1e3,
                   dirty);
    out_flush(&std_out);
}

/* Prepares, works, finishes one side, and reports. */
static int run_phase(struct reference *reference, enum reference_scenario which, const char *phase,
                     struct bench_side side, uint64_t duration_ns)
{
    struct bench *bench = &reference->bench;
    struct bench_scenario *scenario = &reference->scenario;
    double elapsed_s = 0;
    uint64_t entries = 0;
    uint64_t bytes = 0;

    memset(scenario, 0, sizeof(*scenario));
    scenario->name = reference_names[which];
    scenario->duration_ns = duration_ns;
    scenario->tick = defaults[which].tick;
    scenario->side_count = 1;
    scenario->sides[0] = side;
    reference->options.write_duration_ns = duration_ns;
    reference->rows.dirty_percent_max = 0;
    int status = side.prepare(bench);
    if (status != CLI_OK)
        return status;
    if (reference->rows.csv != NULL)
        reference_csv_zero(bench, which);
    status = bench_work(bench, scenario, &scenario->sides[0], &elapsed_s);
    for (unsigned i = 0; i < bench->threads; i++) {
        entries += bench->loads[i].entries;
        bytes += bench->loads[i].bytes;
        histogram_merge(&scenario->sides[0].latency, &bench->loads[i].latency);
    }
    scenario->sides[0].rates[0] = elapsed_s > 0 ? (double)entries / elapsed_s : 0;
    scenario->sides[0].bytes_per_entry = entries > 0 ? (double)bytes / (double)entries : 0;
    reference->rows.done_ms += duration_ns / 1000000;
    reference->rows.written_bytes = bytes;
    int finished = side.finish != NULL ? side.finish(bench) : CLI_OK;
    status = status != CLI_OK ? status : finished;
    if (status == CLI_OK && cli_stop_signal() != 0)
        status = CLI_TIMEOUT;
    if (status == CLI_OK)
        report(reference, which, phase, elapsed_s, entries, bytes);
    return status;
}

/* ---- scenarios --------------------------------------------------------------------------------------------------- */

static uint64_t duration_of(const struct reference *reference, enum reference_scenario which)
{
    if (which == REF_READS && reference->write_duration_ns != NOT_GIVEN)
        return reference->write_duration_ns;
    return reference->duration_ns != NOT_GIVEN ? reference->duration_ns : defaults[which].duration_s * SECOND_NS;
}

static uint64_t read_duration_of(const struct reference *reference)
{
    return reference->read_duration_ns != NOT_GIVEN ? reference->read_duration_ns : duration_of(reference, REF_READS);
}

static bool is_scaling(enum reference_scenario which)
{
    return defaults[which].threads == 0;
}

static int run_reads(struct reference *reference)
{
    int status = run_phase(reference, REF_READS, "write", reference_fill(), duration_of(reference, REF_READS));

    if (status == CLI_OK) {
        reference->rows.reading = true;
        return run_phase(reference, REF_READS, "read", reference_consume(), read_duration_of(reference));
    }
    if (reference->bench.log != NULL)
        bench_log_close(&reference->bench);
    return status;
}

/* With one number of threads. */
static int run_with(struct reference *reference, enum reference_scenario which, unsigned threads)
{
    struct bench *bench = &reference->bench;
    uint64_t duration_ns = duration_of(reference, which);
    int status;

    bench->threads = bench->topic_count = threads;
    bench->limit_per_thread = UINT64_MAX;
    status = bench_allocate(bench);
    if (status == CLI_OK && which == REF_READS)
        status = run_reads(reference);
    else if (status == CLI_OK)
        status = run_phase(reference, which, "write",
                           which == REF_WRITES    ? reference_bursts()
                           : which == REF_SCALING ? reference_ramp()
                                                  : bench_side_batches(),
                           duration_ns);
    bench_release(bench);
    return status;
}

static void write_scaling_row(struct reference *reference, enum reference_scenario which, FILE *csv, double rate,
                              double bytes_per_second)
{
    unsigned threads = reference->bench.threads;

    if (which == REF_SCALING)
        fprintf(csv, "%u,%.0f\n", threads, rate);
    else
        fprintf(csv, "%u,%.0f,%.2f,%.1f\n", threads, rate, bytes_per_second / REFERENCE_MIB,
                rate / (double)reference->options.batch_entries);
    fflush(csv);
}

/* The rates of the phase that has just been reported. */
static void last_rates(const struct reference *reference, double *entries_per_second, double *bytes_per_second)
{
    *entries_per_second = reference->scenario.sides[0].rates[0];
    *bytes_per_second = *entries_per_second * reference->scenario.sides[0].bytes_per_entry;
}

static int run_scaling(struct reference *reference, enum reference_scenario which, FILE *csv, FILE *live)
{
    int status = CLI_OK;

    for (unsigned threads = reference->threads_first; threads <= reference->threads_last && status == CLI_OK;
         threads++) {
        double rate;
        double bytes;

        status = run_with(reference, which, threads);
        if (status != CLI_OK)
            break;
        last_rates(reference, &rate, &bytes);
        write_scaling_row(reference, which, csv, rate, bytes);
        if (live != NULL)
            write_scaling_row(reference, which, live, rate, bytes);
    }
    return status;
}

/* The reference keeps a second file of its writes by threads, for those who watch. */
static FILE *begin_live(const struct reference *reference)
{
    char path[BENCH_PATH_BYTES];
    FILE *live;

    snprintf(path, sizeof(path), "%.4000s/scaling_results_live.csv", reference->output);
    live = fopen(path, "we");
    if (live != NULL)
        fputs("threads,throughput\n", live);
    return live;
}

static int run_scenario(struct reference *reference, enum reference_scenario which)
{
    struct bench_options *options = &reference->options;
    FILE *csv = reference_csv_begin(reference->cli, reference->output, which);
    FILE *live;
    int status;

    if (csv == NULL)
        return CLI_IO;
    live = which == REF_SCALING ? begin_live(reference) : NULL;
    options->kind = which == REF_READS ? BENCH_READS : BENCH_WRITES;
    options->min_bytes = defaults[which].min_bytes;
    options->max_bytes = defaults[which].max_bytes;
    options->batch_entries = defaults[which].batch_entries;
    if (reference->batch_entries != NOT_GIVEN)
        options->batch_entries = reference->batch_entries;
    reference->rows.csv = is_scaling(which) ? NULL : csv;
    reference->rows.batch_entries = options->batch_entries;
    reference->rows.reading = false;
    status = is_scaling(which) ? run_scaling(reference, which, csv, live)
                               : run_with(reference, which, defaults[which].threads);
    if (live != NULL)
        fclose(live);
    if (fclose(csv) != 0 && status == CLI_OK)
        status = cli_error(reference->cli, CLI_IO, "cannot write %s: %s", reference_files[which], strerror(errno));
    if (status == CLI_OK && reference->format != NULL)
        status = reference_draw(reference->cli, reference->output, which, reference->format);
    return status;
}

static uint64_t all_ms(const struct reference *reference)
{
    uint64_t all_ns = 0;

    for (unsigned i = 0; i < REFERENCE_SCENARIOS; i++) {
        unsigned times = is_scaling(i) ? reference->threads_last - reference->threads_first + 1 : 1;

        if (reference->wanted[i])
            all_ns += times * duration_of(reference, i) + (i == REF_READS ? read_duration_of(reference) : 0);
    }
    return all_ns / 1000000;
}

static int run_scenarios(struct reference *reference)
{
    int status = CLI_OK;

    if (!reference->cli->json)
        out_printf(&std_out, "%-14s %-6s %4s %12s %9s %9s %9s %9s %10s %7s\n", "", "", "thr.", "entries/s", "MB/s",
                   "p50 us", "p99 us", "p99.9 us", "max us", "dirty %");
    out_flush(&std_out);
    if (reference->bench.live == NULL)
        progress_begin(&reference->progress, "reference, ms", false, all_ms(reference));
    for (unsigned i = 0; i < REFERENCE_SCENARIOS && status == CLI_OK; i++) {
        if (reference->wanted[i])
            status = run_scenario(reference, i);
    }
    progress_end(&reference->progress);
    return status;
}

static int run(struct reference *reference)
{
    struct bench *bench = &reference->bench;
    char path[BENCH_PATH_BYTES];
    int status;

    if (mkdir(reference->output, 0777) != 0 && errno != EEXIST)
        return cli_error(reference->cli, CLI_IO, "cannot write %s: %s", reference->output, strerror(errno));
    snprintf(path, sizeof(path), "%.4000s/latency.csv", reference->output);
    reference->latencies = fopen(path, "we");
    if (reference->latencies == NULL)
        return cli_error(reference->cli, CLI_IO, "cannot write %s: %s", path, strerror(errno));
    fputs("scenario,phase,threads,sync,entries_per_second,megabytes_per_second,p50_ns,p99_ns,p999_ns,max_ns,"
          "dirty_ratio_percent_max\n",
          reference->latencies);
    status = bench_directory_make(reference->cli, reference->options.shared.dir, bench->dir);
    if (status == CLI_OK) {
        cli_catch_signals();
        if (reference->options.live)
            bench->live = live_begin(reference->cli);
        status = run_scenarios(reference);
        live_end(bench->live);
        bench_remove_tree(bench->dir);
    }
    if (fclose(reference->latencies) != 0 && status == CLI_OK)
        status = cli_error(reference->cli, CLI_IO, "cannot write %s: %s", path, strerror(errno));
    return status;
}

/* ---- options ----------------------------------------------------------------------------------------------------- */

enum {
    KEY_DURATION = CLI_KEY_PRIVATE,
    KEY_WRITE_DURATION,
    KEY_READ_DURATION,
    KEY_BATCH,
    KEY_FSYNC,
    KEY_BACKEND,
    KEY_OUTPUT,
    KEY_PLOTS
};

/* "8": from 1 to 8, as the reference takes it; "2-16". */
static bool parse_range(const char *text, struct reference *reference)
{
    char first[16];
    const char *dash = strchr(text, '-');
    size_t length = dash != NULL ? (size_t)(dash - text) : 0;
    uint64_t low = 1;
    uint64_t high;

    if (length >= sizeof(first))
        return false;
    memcpy(first, text, length);
    first[length] = '\0';
    if ((dash != NULL && !cli_parse_u64(first, &low)) || !cli_parse_u64(dash != NULL ? dash + 1 : text, &high) ||
        low == 0 || low > high || high > BENCH_THREADS_MAX)
        return false;
    reference->threads_first = (unsigned)low;
    reference->threads_last = (unsigned)high;
    return true;
}

/* As the reference has it, which knows milliseconds without a unit, and a second where it says async. */
static bool parse_sync(const char *text, struct walrus_sync_policy *sync)
{
    uint64_t number;
    char milliseconds[32];

    if (strcmp(text, "async") == 0)
        text = "1000ms";
    if (cli_parse_u64(text, &number)) {
        snprintf(milliseconds, sizeof(milliseconds), "%" PRIu64 "ms", number);
        text = milliseconds;
    }
    return walrus_sync_policy_parse(text, sync, NULL) == WALRUS_OK;
}

/* The reference's names for the two. */
static const char *backend_of(const char *text)
{
    static const char *const names[][2] = {{"fd", "fd"},   {"io_uring", "fd"}, {"uring", "fd"},
                                           {"file", "fd"}, {"mmap", "mmap"},   {"memory", "mmap"}};

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strcasecmp(text, names[i][0]) == 0)
            return names[i][1];
    }
    return NULL;
}

static bool parse_value(int key, const char *text, struct reference *reference)
{
    switch (key) {
    case 't':
        return parse_range(text, reference);
    case KEY_DURATION:
        return cli_parse_duration_ns(text, &reference->duration_ns) && reference->duration_ns > 0;
    case KEY_WRITE_DURATION:
        return cli_parse_duration_ns(text, &reference->write_duration_ns) && reference->write_duration_ns > 0;
    case KEY_READ_DURATION:
        return cli_parse_duration_ns(text, &reference->read_duration_ns) && reference->read_duration_ns > 0;
    case KEY_BATCH:
        return cli_parse_u64(text, &reference->batch_entries) && reference->batch_entries > 0 &&
               reference->batch_entries <= WALRUS_BATCH_ENTRIES_MAX;
    case KEY_FSYNC:
        return parse_sync(text, &reference->sync);
    case KEY_BACKEND:
        reference->options.backend = backend_of(text);
        return reference->options.backend != NULL;
    case KEY_PLOTS:
        reference->format = text;
        return strcmp(text, "svg") == 0 || strcmp(text, "png") == 0;
    default:
        return false;
    }
}

static bool parse_scenario(const char *text, struct reference *reference)
{
    for (unsigned i = 0; i < REFERENCE_SCENARIOS; i++) {
        if (strcmp(text, reference_names[i]) == 0)
            return reference->wanted[i] = true;
    }
    return false;
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct reference *reference = state->input;

    switch (key) {
    case BENCH_KEY_DIR:
        reference->options.shared.dir = argument;
        return 0;
    case BENCH_KEY_LIVE:
        reference->options.live = true;
        return 0;
    case KEY_OUTPUT:
        reference->output = argument;
        return 0;
    case ARGP_KEY_END:
        if (reference->format != NULL)
            gnuplot_require(state);
        for (unsigned i = 0; i < reference->cli->argument_count; i++) {
            if (!parse_scenario(reference->cli->arguments[i], reference))
                argp_error(state, "unknown scenario '%s' (expected writes, reads, scaling, batch or batch-scaling)",
                           reference->cli->arguments[i]);
        }
        return 0;
    default:
        if (argument == NULL || (key != 't' && (key < KEY_DURATION || key > KEY_PLOTS)))
            return ARGP_ERR_UNKNOWN;
        if (!parse_value(key, argument, reference))
            bench_reject(state, key, argument);
        return 0;
    }
}

/* The reference's variables; one without meaning is an error, not a default. */
static int read_environment(struct reference *reference)
{
    static const struct {
        const char *variable;
        int key;
    } variables[] = {{"WALRUS_THREADS", 't'},
                     {"WALRUS_DURATION", KEY_DURATION},
                     {"WALRUS_WRITE_DURATION", KEY_WRITE_DURATION},
                     {"WALRUS_READ_DURATION", KEY_READ_DURATION},
                     {"WALRUS_BATCH_SIZE", KEY_BATCH},
                     {"WALRUS_FSYNC", KEY_FSYNC},
                     {"WALRUS_BACKEND", KEY_BACKEND}};

    for (size_t i = 0; i < sizeof(variables) / sizeof(variables[0]); i++) {
        const char *text = getenv(variables[i].variable);

        if (text != NULL && !parse_value(variables[i].key, text, reference))
            return cli_error(reference->cli, CLI_USAGE, "invalid value '%s' in the environment variable %s; see --help",
                             text, variables[i].variable);
    }
    /* The library reads these two as well, and does not know all that the reference does. */
    unsetenv("WALRUS_FSYNC");
    unsetenv("WALRUS_BACKEND");
    return CLI_OK;
}

static int run_bench_reference(struct cli *cli, int argc, char **argv)
{
    static struct reference reference = {
        .threads_first = 1,
        .threads_last = 10,
        .duration_ns = NOT_GIVEN,
        .write_duration_ns = NOT_GIVEN,
        .read_duration_ns = NOT_GIVEN,
        .batch_entries = NOT_GIVEN,
        .sync = {.mode = WALRUS_SYNC_EVERY, .interval_ms = 1000},
        .output = ".",
        .options = {.runs = 1},
    };
    bool any = false;
    int status;

    reference.cli = cli;
    status = read_environment(&reference);
    if (status != CLI_OK)
        return status;
    cli_parse(cli, argc, argv, &reference);
    for (unsigned i = 0; i < REFERENCE_SCENARIOS; i++)
        any = any || reference.wanted[i];
    for (unsigned i = 0; i < REFERENCE_SCENARIOS && !any; i++)
        reference.wanted[i] = true;
    reference.bench.cli = cli;
    reference.bench.options = &reference.options;
    reference.bench.context = &reference.rows;
    reference.bench.sync = reference.sync;
    reference.bench.consistency = (struct walrus_consistency){.mode = WALRUS_AT_LEAST_ONCE, .interval_entries = 5000};
    reference.rows.progress = &reference.progress;
    return run(&reference);
}

static const struct argp_option bench_reference_options[] = {
    {"output", KEY_OUTPUT, "DIR", 0, "directory for the CSV files; created if missing (default: .)", 0},
    {"threads", 't', "N|A-B", 0, "threads of the two scaling scenarios: from 1 to N, or from A to B (default 1-10)", 0},
    {"duration", KEY_DURATION, "TIME", 0,
     "length of a phase: 30s, 2m, 1h (default: 2m for writes and batch, 1m for reads, 30s for each number of threads)",
     0},
    {"write-duration", KEY_WRITE_DURATION, "TIME", 0, "length of the write phase of reads", 0},
    {"read-duration", KEY_READ_DURATION, "TIME", 0,
     "time limit of the read phase (default: as long as the write phase)", 0},
    {"batch", KEY_BATCH, "N", 0, "entries in a batch, at most 2000 (default 2000; 256 for batch-scaling)", 0},
    {"fsync", KEY_FSYNC, "POLICY", 0,
     "sync policy: sync-each, no-fsync, <n>ms, or async (the default; here 1000 ms, as in the crate)", 0},
    {"backend", KEY_BACKEND, "fd|mmap", 0, "the log's backend (default fd)", 0},
    {"plots", KEY_PLOTS, "svg|png", 0, "draw each CSV file with gnuplot", 0},
    BENCH_LIVE_OPTION,
    BENCH_DIR_OPTION,
    {0},
};

const struct command cmd_bench_reference = {
    .name = "bench reference",
    .summary = BENCH_REFERENCE_SUMMARY,
    .parse = parse,
    .arguments = "[SCENARIO...]",
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc =
        "Runs the five benchmarks of the Rust crate walrus-rust on walrus, with the same load, environment variables "
        "and CSV files. Latencies go to latency.csv. The scenarios, all by default, are writes, reads, scaling, batch "
        "and batch-scaling.\v"
        "writes (benchmark_throughput.csv): 10 threads append to 10 topics, in bursts of 50,000 to 500,000 entries of "
        "500 to 1024 bytes, half a second apart.\n\n"
        "reads (read_benchmark_throughput.csv): 5 threads write batches of 2000 entries of 100 KiB. Then each reads "
        "its topic with at-least-once:5000. Unlike in the crate, the phase ends when everything has been read.\n\n"
        "scaling (scaling_results.csv, scaling_results_live.csv): like writes, without bursts, and with pauses of up "
        "to 50 ms in the first 15 % of the time.\n\n"
        "batch (batch_benchmark_throughput.csv): 16 threads append batches. batch-scaling "
        "(batch_scaling_results.csv) varies the number of threads. Unlike in the crate, WALRUS_DURATION also applies "
        "to both scaling scenarios.\n\n"
        "The defaults write for two minutes, possibly several GB each second, so check the free disk space. Options "
        "override these variables: WALRUS_FSYNC, WALRUS_THREADS, WALRUS_DURATION, WALRUS_WRITE_DURATION, "
        "WALRUS_READ_DURATION, WALRUS_BATCH_SIZE, WALRUS_BACKEND.",
    .options = bench_reference_options,
    .run = run_bench_reference,
};
