/*
 * space_load.c - the rows that work while the log packs. They use the library, where no other cost hides that of
 * packing.
 */
#include <errno.h>
#include <math.h>
#include <sched.h>
#include <unistd.h>

#include <walrus/walrus_compress.h>
#include <walrus/walrus_consume.h>

#include "service/base/clock.h"
#include "tools/bench/space/space.h"

#define BATCH_LINES 256U
#define BACKLOG_BYTES_PER_S 128e6 /* more than the packer does beside other work */
#define BACKLOG_BYTES_MAX 600e6   /* with more, the packer would hurry and not rest */
#define BACKLOG_DELAY_MS 10U      /* 0 would also seal the block that is being filled */
#define JOBS_PER_S 200e3          /* more than a worker does */
#define LEASE_MS 60000U
#define STEADY_DURATIONS 5U
#define OVERLOAD_FACTOR 4U

/* An open log. After a failure the calls below do nothing, and close_load() reports it. */
struct load {
    struct space *space;
    struct walrus_log *log;
    struct walrus_topic *topic;
    struct walrus_cursor *cursor;
    struct walrus_entries job;
    size_t place; /* in the text */
    struct walrus_error error;
    enum walrus_code code;
};

static bool is_running(const struct load *load)
{
    return load->code == WALRUS_OK && cli_stop_signal() == 0;
}

static int open_load(struct space *space, enum walrus_sync_mode sync, struct load *load)
{
    struct walrus_options options;
    int status = cli_options(space->bench.cli, &options);

    if (status != CLI_OK)
        return status;
    options.data_dir = space->servers.list[0].dir;
    options.instance_key = NULL;
    options.sync.mode = sync;
    options.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_ALL};
    *load = (struct load){.space = space};
    load->code = walrus_open(&options, &load->log, &load->error);
    if (load->code != WALRUS_OK)
        return cli_fail(space->bench.cli, &load->error, NULL);
    load->code = walrus_topic_open(load->log, SPACE_TOPIC, WALRUS_CREATE, NULL, &load->topic, &load->error);
    return CLI_OK;
}

static int close_load(struct load *load)
{
    walrus_entries_free(&load->job);
    (void)walrus_cursor_close(load->cursor, NULL);
    walrus_topic_close(load->topic);
    (void)walrus_close(load->log, NULL);
    bench_remove_tree(load->space->servers.list[0].dir);
    if (load->code != WALRUS_OK)
        return cli_fail(load->space->bench.cli, &load->error, NULL);
    return cli_stop_signal() == 0 ? CLI_OK : CLI_TIMEOUT;
}

static struct walrus_slice next_entry(struct load *load)
{
    struct walrus_slice line = space_next_line(load->space, &load->place);

    return (struct walrus_slice){line.data, line.length - 1};
}

/* Returns the number of bytes, newlines included. */
static uint64_t append_batch(struct load *load, struct walrus_topic *topic)
{
    struct walrus_slice entries[BATCH_LINES];
    uint64_t bytes = 0;

    for (unsigned i = 0; i < BATCH_LINES; i++) {
        entries[i] = next_entry(load);
        bytes += entries[i].length + 1;
    }
    load->code = walrus_append_batch(topic, entries, BATCH_LINES, 0, NULL, &load->error);
    return bytes;
}

static void start_packing(struct load *load, uint64_t delay_ms)
{
    walrus_compression_set_delay(load->log, delay_ms);
    if (is_running(load))
        load->code = walrus_compression_set(load->log, true, &load->error);
}

static struct walrus_space space_of(const struct load *load)
{
    struct walrus_compression_info info;

    walrus_compression_info(load->log, &info);
    return info.space;
}

/* ---- appends and jobs ---- */

struct work {
    const char *name;
    enum walrus_sync_mode sync;
    bool has_jobs;
};

struct results {
    double per_second[BENCH_RUNS_MAX];
    double p99_us[BENCH_RUNS_MAX];
    double packed_mb[BENCH_RUNS_MAX];
};

/* Fills a topic without a sync for each batch, and returns it. */
static struct walrus_topic *fill_topic(struct load *load, const char *name, double bytes)
{
    const struct walrus_topic_settings settings = {.sync.mode = WALRUS_SYNC_NONE};
    struct walrus_topic *topic = NULL;

    if (is_running(load))
        load->code = walrus_topic_open(load->log, name, WALRUS_CREATE, &settings, &topic, &load->error);
    for (uint64_t done = 0; is_running(load) && (double)done < bytes;)
        done += append_batch(load, topic);
    return topic;
}

/* Both sides get the backlog, so that they differ only in packing it. */
static void prepare(struct load *load, const struct work *work)
{
    const double seconds = space_seconds(load->space);
    const struct walrus_consistency strict = {.mode = WALRUS_STRICTLY_AT_ONCE};

    walrus_topic_close(fill_topic(load, "backlog", fmin(BACKLOG_BYTES_PER_S * seconds, BACKLOG_BYTES_MAX)));
    for (uint64_t jobs = 0; work->has_jobs && is_running(load) && (double)jobs < JOBS_PER_S * seconds;
         jobs += BATCH_LINES)
        (void)append_batch(load, load->topic);
    if (work->has_jobs && is_running(load))
        load->code = walrus_cursor_open(load->topic, NULL, &strict, &load->cursor, &load->error);
    if (is_running(load))
        load->code = walrus_sync(load->log, &load->error);
}

/* False if there is nothing more to do. */
static bool work_once(struct load *load, const struct work *work)
{
    const struct walrus_read_limits one = {.max_entries = 1};

    if (!work->has_jobs) {
        struct walrus_slice entry = next_entry(load);

        load->code = walrus_append(load->topic, entry.data, entry.length, 0, NULL, &load->error);
        return true;
    }
    load->code = walrus_cursor_take(load->cursor, &one, 0, LEASE_MS, &load->job, &load->error);
    if (load->code != WALRUS_OK || load->job.count == 0)
        return false;
    load->code = walrus_cursor_acknowledge(load->cursor, load->job.items[0].sequence, 1, &load->error);
    return true;
}

static int run_side(struct space *space, const struct work *work, bool packs, struct results *results, unsigned run)
{
    struct histogram latency = {0};
    struct load load;
    int status = bench_touch_memory(space->bench.cli, space->options.shared.touch_bytes);

    if (status == CLI_OK)
        status = open_load(space, work->sync, &load);
    if (status != CLI_OK)
        return status;
    prepare(&load, work);
    if (packs)
        start_packing(&load, BACKLOG_DELAY_MS);
    const uint64_t start_ns = monotonic_ns();
    uint64_t now_ns = start_ns;
    while (is_running(&load) && now_ns - start_ns < space->duration_ns && work_once(&load, work)) {
        uint64_t before_ns = now_ns;

        now_ns = monotonic_ns();
        histogram_add(&latency, now_ns - before_ns);
    }
    results->per_second[run] = (double)latency.total * 1e9 / (double)(now_ns - start_ns + 1);
    results->p99_us[run] = (double)histogram_quantile(&latency, 0.99) / 1e3;
    results->packed_mb[run] = (double)space_of(&load).plain_bytes / SPACE_MB;
    return close_load(&load);
}

static void report_ratio(struct space *space, const char *name, const char *figure, const double *on, const double *off,
                         const char *unit)
{
    const unsigned runs = space->options.runs;
    double ratios[BENCH_RUNS_MAX];
    char what[64];
    char detail[96];

    for (unsigned run = 0; run < runs; run++)
        ratios[run] = on[run] / off[run];
    (void)snprintf(what, sizeof(what), "%s, %s", name, figure);
    (void)snprintf(detail, sizeof(detail), "%.1f %s against %.1f", bench_median(on, runs, NULL, NULL), unit,
                   bench_median(off, runs, NULL, NULL));
    space_report_runs(space, what, ratios, "x compress=off", detail);
}

static int compare_work(struct space *space, const struct work *work)
{
    struct results on = {0};
    struct results off = {0};
    char what[64];

    for (unsigned run = 0; run < space->options.runs; run++) {
        int status = run_side(space, work, false, &off, run);

        if (status == CLI_OK)
            status = run_side(space, work, true, &on, run);
        if (status != CLI_OK)
            return status;
    }
    report_ratio(space, work->name, "rate", on.per_second, off.per_second, "per second");
    report_ratio(space, work->name, "p99", on.p99_us, off.p99_us, "us");
    (void)snprintf(what, sizeof(what), "%s, packed", work->name);
    space_report_runs(space, what, on.packed_mb, "MB", "of plain blocks, in the rounds that ended during a run");
    if (bench_median(on.packed_mb, space->options.runs, NULL, NULL) == 0)
        cli_note(space->bench.cli,
                 "%s: no round of packing ended, so the ratios may not show its cost; use an idle machine or a "
                 "longer --duration",
                 work->name);
    return CLI_OK;
}

int space_row_appends(struct space *space)
{
    int status = compare_work(space, &(struct work){.name = "appends", .sync = WALRUS_SYNC_NONE});

    if (status != CLI_OK)
        return status;
    return compare_work(space, &(struct work){.name = "durable appends", .sync = WALRUS_SYNC_EACH});
}

int space_row_jobs(struct space *space)
{
    return compare_work(space, &(struct work){.name = "jobs", .sync = WALRUS_SYNC_EACH, .has_jobs = true});
}

/* ---- a steady writer ---- */

/* How many seconds of the input wait to be packed. */
static double lag_seconds(const struct load *load, double elapsed_s)
{
    struct walrus_space space = space_of(load);

    return elapsed_s * (double)space.waiting_bytes /
           (double)(space.disk_bytes - space.packed_bytes + space.plain_bytes + 1);
}

static int run_steady(struct space *space, const char *name, double rate)
{
    const double total_s = STEADY_DURATIONS * space_seconds(space);
    double elapsed_s = 0;
    double halfway_lag_s = 0;
    uint64_t bytes = 0;
    char what[64];
    char detail[160];
    struct load load;
    int status = open_load(space, WALRUS_SYNC_NONE, &load);

    if (status != CLI_OK)
        return status;
    start_packing(&load, space->duration_ns / 1000000);
    const uint64_t start_ns = monotonic_ns();
    while (is_running(&load) && elapsed_s < total_s) {
        if ((double)bytes <= rate * elapsed_s)
            bytes += append_batch(&load, load.topic);
        else
            (void)usleep(2000);
        if (elapsed_s <= total_s / 2)
            halfway_lag_s = lag_seconds(&load, elapsed_s);
        elapsed_s = (double)(monotonic_ns() - start_ns) / 1e9;
    }
    double lag_s = lag_seconds(&load, elapsed_s);
    status = close_load(&load);
    if (status != CLI_OK)
        return status;
    (void)snprintf(what, sizeof(what), "%s, appended", name);
    (void)snprintf(detail, sizeof(detail), "of %.0f offered for %.1f s on one core", rate / SPACE_MB, elapsed_s);
    bench_report_figure(&space->bench, what, (double)bytes / SPACE_MB / elapsed_s, "MB/s", detail);
    (void)snprintf(what, sizeof(what), "%s, not yet packed", name);
    (void)snprintf(detail, sizeof(detail), "%.2f at half time; the delay is %.2f", halfway_lag_s, space_seconds(space));
    bench_report_figure(&space->bench, what, lag_s, "s of input", detail);
    return CLI_OK;
}

int space_row_steady(struct space *space)
{
    cpu_set_t all;
    cpu_set_t one;

    /* The log's threads inherit the core. */
    CPU_ZERO(&one);
    CPU_SET((unsigned)sched_getcpu(), &one);
    if (sched_getaffinity(0, sizeof(all), &all) != 0 || sched_setaffinity(0, sizeof(one), &one) != 0)
        return cli_error(space->bench.cli, CLI_UNAVAILABLE, "cannot bind to one core: %s", strerror(errno));
    int status = run_steady(space, "steady", (double)space->steady_rate);
    if (status == CLI_OK)
        status = run_steady(space, "overload", OVERLOAD_FACTOR * (double)space->steady_rate);
    (void)sched_setaffinity(0, sizeof(all), &all);
    return status;
}
