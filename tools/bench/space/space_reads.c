/* space_reads.c - the rows that read packs. Each read finds the files in the page cache, and no frame decoded. */
#include <inttypes.h>
#include <sys/resource.h>
#include <time.h>

#include <walrus/walrus_compress.h>

#include "service/base/clock.h"
#include "tools/bench/cluster/clients.h"
#include "tools/bench/space/space.h"

#define CAT_BYTES_PER_S 128e6 /* enough that starting a program counts little */
#define RANDOM_READS_PER_S 500
#define RANDOM_READ_BYTES 4096U

enum { PLAIN, PACKED, ZCAT, SIDE_COUNT };

struct cat_times {
    double elapsed_s[BENCH_RUNS_MAX];
    double cpu_s[BENCH_RUNS_MAX];
};

static int make_log(struct space *space, struct server *server, bool is_compressed, uint64_t copies)
{
    int status = space_fill(space, server, is_compressed, copies, true);

    if (status == CLI_OK && is_compressed)
        status = space_compress(space, server);
    return status == CLI_OK ? space_stop(space, server) : status;
}

/* Of the programs that have ended, and of the daemon if it runs. */
static double cpu_seconds(const struct server *server)
{
    struct rusage ended;
    struct timespec daemon = {0};
    clockid_t clock = 0;

    (void)getrusage(RUSAGE_CHILDREN, &ended);
    if (server->pid > 0 && clock_getcpuclockid(server->pid, &clock) == 0)
        (void)clock_gettime(clock, &daemon);
    return (double)(ended.ru_utime.tv_sec + ended.ru_stime.tv_sec + daemon.tv_sec) +
           (double)(ended.ru_utime.tv_usec + ended.ru_stime.tv_usec) / 1e6 + (double)daemon.tv_nsec / 1e9;
}

static int time_side(struct space *space, unsigned side, struct cat_times *times, unsigned run)
{
    struct server *server = &space->servers.list[side];
    const char *script =
        side == ZCAT ? "exec gzip -dc \"$2/all.gz\" >/dev/null" : "exec cat \"$1/" SPACE_TOPIC "\" >/dev/null";
    int status = side == ZCAT ? CLI_OK : space_mount(space, server, side == PACKED);
    double before_s = cpu_seconds(server);

    if (status == CLI_OK)
        status =
            clients_run(&space->bench, script, (const char *[4]){server->mount, server->dir}, &times->elapsed_s[run]);
    times->cpu_s[run] = cpu_seconds(server) - before_s;
    return status == CLI_OK && side != ZCAT ? space_stop(space, server) : status;
}

static void report_cat(struct space *space, const char *what, const char *unit, const struct cat_times *packed,
                       const struct cat_times *other, double megabytes)
{
    const unsigned runs = space->options.runs;
    double ratios[BENCH_RUNS_MAX];
    char detail[160];

    for (unsigned run = 0; run < runs; run++)
        ratios[run] = other->elapsed_s[run] / packed->elapsed_s[run];
    (void)snprintf(detail, sizeof(detail), "%.0f MB/s against %.0f; %.2f CPU s/GB against %.2f",
                   megabytes / bench_median(packed->elapsed_s, runs, NULL, NULL),
                   megabytes / bench_median(other->elapsed_s, runs, NULL, NULL),
                   bench_median(packed->cpu_s, runs, NULL, NULL) * 1000 / megabytes,
                   bench_median(other->cpu_s, runs, NULL, NULL) * 1000 / megabytes);
    space_report_runs(space, what, ratios, unit, detail);
}

/* A gzip file may have several members, so the input is compressed only once. */
static int make_gzip_file(struct space *space, uint64_t members)
{
    char count[24];

    (void)snprintf(count, sizeof(count), "%" PRIu64, members);
    return clients_run(&space->bench,
                       "gzip -6 <\"$1\" >\"$2/one.gz\"; cd \"$2\"; yes one.gz | head -n \"$3\" | xargs cat >all.gz",
                       (const char *[4]){space->input_path, space->servers.list[ZCAT].dir, count}, NULL);
}

int space_row_cat(struct space *space)
{
    struct cat_times times[SIDE_COUNT] = {0};
    uint64_t members = space_copies_for(space, CAT_BYTES_PER_S * space_seconds(space)) / space->repeats;
    uint64_t copies = members * space->repeats;
    int status = make_gzip_file(space, members);

    for (unsigned side = PLAIN; status == CLI_OK && side <= PACKED; side++)
        status = make_log(space, &space->servers.list[side], side == PACKED, copies);
    for (unsigned run = 0; run < space->options.runs; run++) {
        for (unsigned side = 0; status == CLI_OK && side < SIDE_COUNT; side++)
            status = time_side(space, side, &times[side], run);
    }
    if (status != CLI_OK)
        return status;
    double megabytes = (double)(copies * space->text_bytes) / SPACE_MB;
    report_cat(space, "cat against zcat", "x zcat", &times[PACKED], &times[ZCAT], megabytes);
    report_cat(space, "cat against unpacked", "x unpacked", &times[PACKED], &times[PLAIN], megabytes);
    return CLI_OK;
}

/* Opens the log for one read, so that every frame which the read needs is counted. */
static int read_once(struct space *space, const char *dir, uint64_t offset, uint64_t *frames)
{
    struct walrus_options options;
    struct walrus_error error = {0};
    struct walrus_compression_info before;
    struct walrus_compression_info after;
    struct walrus_log *log = NULL;
    struct walrus_topic *topic = NULL;
    char bytes[RANDOM_READ_BYTES];
    size_t got = 0;
    int status = cli_options(space->bench.cli, &options);

    if (status != CLI_OK)
        return status;
    options.data_dir = dir;
    options.instance_key = NULL;
    options.access = WALRUS_READ_ONLY;
    if (walrus_open(&options, &log, &error) != WALRUS_OK)
        return cli_fail(space->bench.cli, &error, NULL);
    enum walrus_code code = walrus_topic_open(log, SPACE_TOPIC, 0, NULL, &topic, &error);
    walrus_compression_info(log, &before);
    if (code == WALRUS_OK)
        code = walrus_read_stream(topic, &(struct walrus_position){0}, offset, bytes, sizeof(bytes), &got, &error);
    walrus_compression_info(log, &after);
    *frames = after.decoded_frames - before.decoded_frames;
    walrus_topic_close(topic);
    (void)walrus_close(log, NULL);
    return code == WALRUS_OK ? CLI_OK : cli_fail(space->bench.cli, &error, NULL);
}

int space_row_random(struct space *space)
{
    struct server *server = &space->servers.list[0];
    const unsigned reads = (unsigned)(RANDOM_READS_PER_S * space_seconds(space)) + 1;
    uint64_t random = 1;
    uint64_t most = 0;
    uint64_t sum = 0;
    char detail[96];
    int status = make_log(space, server, true, space->repeats);

    for (unsigned i = 0; status == CLI_OK && i < reads; i++) {
        uint64_t frames = 0;

        random = random * UINT64_C(6364136223846793005) + 1;
        status = read_once(space, server->dir, (random >> 16) % (space->repeats * space->text_bytes), &frames);
        most = frames > most ? frames : most;
        sum += frames;
        if (cli_stop_signal() != 0)
            status = CLI_TIMEOUT;
    }
    if (status != CLI_OK)
        return status;
    (void)snprintf(detail, sizeof(detail), "%.2f on average in %u reads", (double)sum / reads, reads);
    bench_report_figure(&space->bench, "random read of 4 KiB", (double)most, "frames at most", detail);
    return CLI_OK;
}
