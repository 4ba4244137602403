/* walrus bench limits: the table of limits, its options, and the report. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/cli/bench_program.h"
#include "tools/cmd/commands.h"
#include "tools/cli/output.h"
#include "tools/cli/progress.h"
#include "tools/bench/common/bars.h"
#include "tools/bench/common/bench_common.h"
#include "tools/bench/limits/limits.h"

#define KIB ((size_t)1 << 10)
#define MIB ((size_t)1 << 20)

const struct limit all_limits[] = {
    {"entry to page cache", "pwritev, header and payload", 768, limit_pwritev},
    {"entry to page cache", "pwritev, header and payload", 64, limit_pwritev},
    {"entry to page cache", "memcpy and pwrite", 768, limit_pwrite},
    {"entry to page cache", "memcpy and pwrite", 64, limit_pwrite},
    {"entry to page cache", "memcpy, mapped, faulted", 768, limit_mapped_warm},
    {"entry to page cache", "memcpy, mapped, faulted", 64, limit_mapped_warm},
    {"entry to page cache", "memcpy, mapped, cold", 768, limit_mapped_cold},
    {"entry to page cache", "populated mapping, with CRC32C", 768, limit_populated},
    {"entry to page cache", "populated mapping, with CRC32C", 64, limit_populated},
    {"entry to page cache", "staged 256 KiB, one pwrite", 768, limit_staged},
    {"entry to page cache", "staged 256 KiB, one pwrite", 64, limit_staged},
    {"entry to page cache", "one pwritev of 64 entries", 768, limit_gathered},
    {"entry to page cache", "the same, over cached pages", 768, limit_gathered_over},
    {"entry to page cache", "io_uring, a write each", 768, limit_uring_kept},
    {"entry to page cache", "the same, a ring per 1000", 768, limit_uring_new},
    {"read of page cache", "pread", 128 * KIB, limit_read_call},
    {"read of page cache", "memcpy, mapped 2 MiB at a time", 128 * KIB, limit_read_mapped},
    {"durable write", "O_DIRECT, O_DSYNC, written before", 4 * KIB, limit_durable_direct},
    {"durable write", "the same, reserved only", 4 * KIB, limit_durable_direct_unwritten},
    {"durable write", "RWF_DSYNC, written before", 4 * KIB, limit_durable_dsync},
    {"durable write", "fdatasync, written before", 4 * KIB, limit_durable_fdatasync},
    {"durable write", "fdatasync, written before", 64 * KIB, limit_durable_fdatasync},
    {"durable write", "fdatasync, written before", 256 * KIB, limit_durable_fdatasync},
    {"durable write", "fdatasync, growing file", 4 * KIB, limit_growing_fdatasync},
    {"durable write", "fdatasync, growing file", 64 * KIB, limit_growing_fdatasync},
    {"durable write", "fdatasync, growing file", MIB, limit_growing_fdatasync},
    {"sequential write", "page cache", 64 * KIB, limit_buffered},
    {"sequential write", "page cache", MIB, limit_buffered},
    {"sequential write", "O_DIRECT, 8 at once", MIB, limit_direct_deep},
    {"CRC32C", "ISA-L", 4 * KIB, limit_crc_isal},
    {"CRC32C", "ISA-L", 64, limit_crc_isal},
    {"CRC32C", "SSE 4.2, a plain loop", 64, limit_crc_sse42},
};
const size_t limit_count = sizeof(all_limits) / sizeof(all_limits[0]);

struct limits {
    struct cli *cli;
    struct bench_shared shared;
    uint64_t duration_ns;
    unsigned runs;
    char dir[BENCH_PATH_BYTES];
    struct bars bars;
};

/* ---- the clock --------------------------------------------------------------------------------------------------- */

void limit_begin(struct limit_run *run)
{
    run->begin_ns = monotonic_ns();
    run->end_ns = run->begin_ns;
}

bool limit_goes_on(const struct limit_run *run, uint64_t written)
{
    /* The clock costs as much as a short entry does. */
    if ((run->count & 15) != 0)
        return true;
    return written < LIMIT_WRITES_BYTES && monotonic_ns() - run->begin_ns < run->duration_ns && cli_stop_signal() == 0;
}

void limit_end(struct limit_run *run)
{
    run->end_ns = monotonic_ns();
}

/* ---- the table --------------------------------------------------------------------------------------------------- */

static int run_once(struct limits *limits, const struct limit *limit, struct limit_run *run)
{
    char path[BENCH_PATH_BYTES + 16];

    snprintf(path, sizeof(path), "%s/file", limits->dir);
    *run = (struct limit_run){.path = path, .bytes = limit->bytes, .duration_ns = limits->duration_ns};
    int error = limit->run(run);
    unlink(path);
    if (error > 0)
        return cli_error(limits->cli, CLI_IO, "%s, %s: %s", limit->group, limit->name, strerror(error));
    if (error == LIMIT_MISSING)
        run->count = 0;
    return cli_stop_signal() == 0 ? CLI_OK : CLI_TIMEOUT;
}

static void report(struct limits *limits, const struct limit *limit, const double *rates, const struct histogram *taken)
{
    double low;
    double high;
    double rate = bench_median(rates, limits->runs, &low, &high);
    double megabytes = rate * (double)limit->bytes / 1e6;
    uint64_t p50 = histogram_quantile(taken, 0.5);
    uint64_t p99 = histogram_quantile(taken, 0.99);
    char name[64];
    char size[NUMBER_TEXT_MAX];

    snprintf(name, sizeof(name), "%s, %s", limit->name, bytes_text((double)limit->bytes, size));
    bars_add(&limits->bars, limit->group, name, "per second", rate, low, high);
    if (limits->cli->json)
        out_json(&std_out,
                 json_pack("{s:s, s:s, s:I, s:i, s:f, s:f, s:f, s:f, s:o, s:o}", "group", limit->group, "limit",
                           limit->name, "bytes", (json_int_t)limit->bytes, "runs", (int)limits->runs, "per_second",
                           rate, "per_second_low", low, "per_second_high", high, "megabytes_per_second", megabytes,
                           "p50_ns", json_u64(p50), "p99_ns", json_u64(p99)));
    else
        out_printf(&std_out, "%-20s %-34s %7s %12.0f %10.0f %10.2f %10.2f\n", limit->group, limit->name, size, rate,
                   megabytes, (double)p50 / 1e3, (double)p99 / 1e3);
    out_flush(&std_out);
}

static int run_limit(struct limits *limits, const struct limit *limit, struct progress *progress, uint64_t done)
{
    double rates[BENCH_RUNS_MAX];
    struct histogram *taken = calloc(1, sizeof(*taken));
    struct limit_run *run = calloc(1, sizeof(*run));
    int status = taken != NULL && run != NULL ? CLI_OK : cli_error(limits->cli, CLI_UNAVAILABLE, "out of memory");

    for (unsigned i = 0; i < limits->runs && status == CLI_OK; i++) {
        status = run_once(limits, limit, run);
        rates[i] = (double)run->count / ((double)(run->end_ns - run->begin_ns + 1) / 1e9);
        if (status == CLI_OK)
            histogram_merge(taken, &run->latency);
        progress_update(progress, done + i + 1);
    }
    progress_hide(progress);
    if (status == CLI_OK && run->count > 0)
        report(limits, limit, rates, taken);
    else if (status == CLI_OK)
        cli_note(limits->cli, "%s, %s: skipped, not supported on this machine", limit->group, limit->name);
    free(taken);
    free(run);
    return status;
}

static int run_all(struct limits *limits)
{
    struct progress progress;
    int status = CLI_OK;

    if (!limits->cli->json)
        out_printf(&std_out, "%-20s %-34s %7s %12s %10s %10s %10s\n", "", "", "bytes", "per second", "MB/s", "p50 us",
                   "p99 us");
    progress_begin(&progress, "limits", false, (uint64_t)limit_count * limits->runs);
    for (size_t i = 0; i < limit_count && status == CLI_OK; i++)
        status = run_limit(limits, &all_limits[i], &progress, i * limits->runs);
    progress_end(&progress);
    return status;
}

/* ---- the command line -------------------------------------------------------------------------------------------- */

enum { KEY_RUNS = CLI_KEY_PRIVATE, KEY_DURATION };

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct limits *limits = state->input;

    switch (key) {
    case KEY_RUNS:
        limits->runs = (unsigned)bench_count_option(state, key, argument, 1, BENCH_RUNS_MAX);
        return 0;
    case KEY_DURATION:
        limits->duration_ns = bench_duration_option(state, key, argument);
        return 0;
    default:
        return bench_parse_shared(key, argument, state, &limits->shared);
    }
}

static int run_bench_limits(struct cli *cli, int argc, char **argv)
{
    static struct limits limits = {.runs = 3, .duration_ns = 300000000u};
    int status;

    limits.cli = cli;
    cli_parse(cli, argc, argv, &limits);
    status = bench_directory_make(cli, limits.shared.dir, limits.dir);
    if (status != CLI_OK)
        return status;
    cli_catch_signals();
    status = run_all(&limits);
    bench_remove_tree(limits.dir);
    return bars_end(cli, status, &limits.shared, "What this machine can do with one thread (longer is better)",
                    &limits.bars);
}

static const struct argp_option bench_limits_options[] = {
    {"runs", KEY_RUNS, "N", 0, "runs of each loop, 1 to 101 (default 3)", 0},
    {"duration", KEY_DURATION, "TIME", 0, "length of a run (default 300ms); it ends early when its file reaches 1 GiB",
     0},
    BENCH_DIR_OPTION,
    BENCH_CSV_OPTION("write the results as CSV: group,name,unit,value,low,high"),
    BENCH_PLOT_OPTION,
    {0},
};

const struct command cmd_bench_limits = {
    .name = "bench limits",
    .summary = BENCH_LIMITS_SUMMARY,
    .parse = parse,
    .doc =
        "Measures the bare loops that a log is built from, with one thread: ways to get an entry into the page cache, "
        "durable writes, sequential writes and checksums. walrus cannot be faster than these.\v"
        "The rates count entries, writes or checksums. Each entry has a 32-byte header in addition to the bytes shown. "
        "The populated mapping has a second thread that faults its pages in ahead of the writer.",
    .options = bench_limits_options,
    .run = run_bench_limits,
};
