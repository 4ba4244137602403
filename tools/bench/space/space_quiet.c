/*
 * space_quiet.c - the row of topics that get few lines, over weeks of a simulated clock. Nobody runs `walrus compress`.
 *
 * All topics of a workload get the same lines at the same times. That is the worst case, because their blocks then
 * reach their largest size on the same day.
 */
#include <math.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <walrus/walrus_compress.h>

#include "tools/bench/space/space.h"

#define DAY_SECONDS 86400U
#define LINES_MAX 30U
#define SETTLE_SECONDS (WALRUS_COMPRESSION_DELAY_MS_DEFAULT / 1000 + 1)
#define GZIP_FACTOR 1.5
#define TOPIC_ALLOWANCE_BYTES (128.0 * 1024)

static const struct workload {
    const char *what;
    unsigned topic_count; /* 0: --topics */
    unsigned lines;       /* in each write */
    unsigned period_seconds;
    unsigned days; /* with the default --duration */
    bool has_daemon;
} workloads[] = {
    {"quiet, many topics", 0, 1, 600, 14, true},
    {"quiet, 30 lines a write", 5, 30, 1800, 30, true},
    {"quiet, a line a minute", 3, 1, 60, 30, true},
    {"quiet, no daemon", 1, 20, 60, 1, false},
};

/* ---- the clock ---- */

static _Atomic time_t seconds_ahead;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's --wrap chooses these names */
int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);

int __wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
    if (clock != CLOCK_REALTIME)
        return __real_clock_gettime(clock, now);
    int rc = __real_clock_gettime(clock, now);
    now->tv_sec += atomic_load_explicit(&seconds_ahead, memory_order_relaxed);
    return rc;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- the log ---- */

/* After a failure the calls below do nothing. */
struct quiet_log {
    struct space *space;
    const struct workload *workload;
    struct walrus_options options;
    struct walrus_log *log;
    struct walrus_topic **topics;
    size_t topic_count;
    size_t place; /* in the text */
    struct walrus_error error;
    enum walrus_code code;
};

static bool is_running(const struct quiet_log *quiet)
{
    return quiet->code == WALRUS_OK && cli_stop_signal() == 0;
}

static void open_log(struct quiet_log *quiet)
{
    char name[32];

    quiet->code = walrus_open(&quiet->options, &quiet->log, &quiet->error);
    if (quiet->code == WALRUS_OK)
        quiet->code = walrus_compression_set(quiet->log, true, &quiet->error);
    for (size_t i = 0; is_running(quiet) && i < quiet->topic_count; i++) {
        (void)snprintf(name, sizeof(name), "topic-%zu", i);
        quiet->code = walrus_topic_open(quiet->log, name, WALRUS_CREATE, NULL, &quiet->topics[i], &quiet->error);
    }
}

static void close_log(struct quiet_log *quiet)
{
    for (size_t i = 0; i < quiet->topic_count; i++) {
        walrus_topic_close(quiet->topics[i]);
        quiet->topics[i] = NULL;
    }
    if (quiet->code == WALRUS_OK)
        quiet->code = walrus_close(quiet->log, &quiet->error);
    else
        (void)walrus_close(quiet->log, NULL);
    quiet->log = NULL;
}

static void write_once(struct quiet_log *quiet)
{
    struct walrus_slice lines[LINES_MAX];
    unsigned count = quiet->workload->lines;

    for (unsigned i = 0; i < count; i++) {
        lines[i] = space_next_line(quiet->space, &quiet->place);
        lines[i].length--;
    }
    for (size_t i = 0; is_running(quiet) && i < quiet->topic_count; i++) {
        if (count == 1)
            quiet->code = walrus_append(quiet->topics[i], lines[0].data, lines[0].length, 0, NULL, &quiet->error);
        else
            quiet->code = walrus_append_batch(quiet->topics[i], lines, count, 0, NULL, &quiet->error);
    }
}

/* Does the work of the log's thread, which sleeps by the real clock. */
static void pass_time(struct quiet_log *quiet, unsigned seconds)
{
    seconds_ahead += seconds;
    while (quiet->log != NULL && is_running(quiet) && walrus_compress_due(quiet->log))
        continue;
}

/* A daemon's log is closed at the end of each day, so that no freeing is under way when it is measured. */
static void write_for_a_day(struct quiet_log *quiet)
{
    const struct workload *workload = quiet->workload;

    for (unsigned second = 0; is_running(quiet) && second < DAY_SECONDS; second += workload->period_seconds) {
        if (quiet->log == NULL)
            open_log(quiet);
        write_once(quiet);
        pass_time(quiet, 0);
        if (!workload->has_daemon)
            close_log(quiet);
        pass_time(quiet, SETTLE_SECONDS);
        pass_time(quiet, workload->period_seconds - SETTLE_SECONDS);
    }
    close_log(quiet);
}

/* ---- the row ---- */

struct day {
    unsigned number;
    uint64_t disk_bytes;
    uint64_t gzip_bytes;
    double share; /* of what is allowed */
};

/* `text_path` has the lines that each topic has got. */
static int run_day(struct quiet_log *quiet, const char *text_path, struct day *day)
{
    struct space *space = quiet->space;
    const struct workload *workload = quiet->workload;
    uint64_t line_count = (uint64_t)workload->lines * (DAY_SECONDS / workload->period_seconds);
    size_t place = quiet->place;

    write_for_a_day(quiet);
    if (quiet->code != WALRUS_OK)
        return cli_fail(space->bench.cli, &quiet->error, NULL);
    int status = space_write_lines(space, text_path, &place, line_count, true);
    if (status == CLI_OK)
        status = space_measure_gzip(space, text_path, &day->gzip_bytes);
    if (status == CLI_OK)
        status = space_measure_directory(space, quiet->options.data_dir, &day->disk_bytes);
    day->number++;
    day->gzip_bytes *= quiet->topic_count;
    day->share = (double)day->disk_bytes /
                 (GZIP_FACTOR * (double)day->gzip_bytes + TOPIC_ALLOWANCE_BYTES * (double)quiet->topic_count);
    return status;
}

static int run_days(struct quiet_log *quiet)
{
    struct space *space = quiet->space;
    char text_path[sizeof(space->servers.dir) + sizeof("/text")];
    char detail[200];
    unsigned days = (unsigned)ceil(quiet->workload->days * (double)space->duration_ns / SPACE_DURATION_NS_DEFAULT);
    struct day day = {0};
    struct day worst = {0};
    int status = CLI_OK;

    (void)snprintf(text_path, sizeof(text_path), "%s/text", space->servers.dir);
    while (status == CLI_OK && day.number < days) {
        status = run_day(quiet, text_path, &day);
        if (day.share > worst.share)
            worst = day;
    }
    (void)unlink(text_path);
    if (status != CLI_OK)
        return status;
    (void)snprintf(detail, sizeof(detail), "at worst, on day %u; %.2f MB against gzip's %.2f on day %u", worst.number,
                   (double)day.disk_bytes / SPACE_MB, (double)day.gzip_bytes / SPACE_MB, day.number);
    bench_report_figure(&space->bench, quiet->workload->what, worst.share, "x allowed", detail);
    return CLI_OK;
}

static int run_workload(struct space *space, const struct workload *workload)
{
    struct quiet_log quiet = {.space = space, .workload = workload, .topic_count = workload->topic_count};
    int status = cli_options(space->bench.cli, &quiet.options);

    if (status != CLI_OK)
        return status;
    quiet.options.data_dir = space->servers.list[0].dir;
    quiet.options.instance_key = NULL;
    quiet.options.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_ALL};
    if (quiet.topic_count == 0)
        quiet.topic_count = space->topic_count;
    quiet.topics = (struct walrus_topic **)calloc(quiet.topic_count, sizeof(struct walrus_topic *));
    if (quiet.topics == NULL)
        return cli_error(space->bench.cli, CLI_UNAVAILABLE, "out of memory; use fewer --topics");
    status = run_days(&quiet);
    free((void *)quiet.topics);
    bench_remove_tree(quiet.options.data_dir);
    seconds_ahead = 0;
    return status;
}

int space_row_quiet(struct space *space)
{
    int status = CLI_OK;

    for (size_t i = 0; status == CLI_OK && i < sizeof(workloads) / sizeof(workloads[0]); i++)
        status = run_workload(space, &workloads[i]);
    return status;
}
