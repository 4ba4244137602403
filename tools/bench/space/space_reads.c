/* space_reads.c - the rows that read packs. Each read finds the files in the page cache, and no frame decoded. */
#include "tools/bench/space/space_reads.h"

#include <inttypes.h>
#include <sys/resource.h>
#include <time.h>

#include <walrus/walrus_compress.h>

#include "tools/bench/cluster/clients.h"
#include "tools/bench/compare/wire.h"

#define CAT_BYTES_PER_S 128e6 /* enough that starting a program counts little */
#define RANDOM_READS_PER_S 500
#define RANDOM_READ_BYTES 4096U
#define READERS 64U
#define READER_BYTES_MIN 32e3 /* enough for a pack */
#define READER_BYTES_PER_S 500e3
#define READER_PIECE_BYTES 4096U

/* The first two sides are mounts. */
enum { PLAIN, PACKED, FILES };

/* In these scripts, $1 is the side's mount, $2 its directory, and $3 the program walrus. */
#define TOPIC_FILE " \"$1/" SPACE_TOPIC "\""
#define TOPIC_NAME " -D \"$2\" " SPACE_TOPIC
#define PLAIN_FILE " \"$2/plain\""
#define PACKED_FILE " \"$2/packed\""
#define PHRASE " -c -F 'Connection reset by peer'"
#define EXPRESSION " -c -i -E 'time(d )?out|error [0-9]+'"
#define OR_NONE " || [ $? = 1 ]"
#define CAT_TOPIC "exec cat" TOPIC_FILE " >/dev/null"
#define GREP_TOPIC "grep" PHRASE TOPIC_FILE OR_NONE
#define CAT_FILE "exec cat" PLAIN_FILE " >/dev/null"
#define SED "LC_ALL=C exec sed -n '/Connection reset by peer/=' >/dev/null"
#define WALRUS_GREP "\"$3\" grep"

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

static int time_side(struct space *space, unsigned side, const char *script, unsigned warm_ups, struct cat_times *times,
                     unsigned run)
{
    struct server *server = &space->servers.list[side];
    int status = side == FILES ? CLI_OK : space_mount(space, server, side == PACKED);

    for (unsigned i = 0; status == CLI_OK && i <= warm_ups; i++) {
        double before_s = cpu_seconds(server);

        status = clients_run(&space->bench, script, (const char *[4]){server->mount, server->dir, space->walrus},
                             &times->elapsed_s[run]);
        times->cpu_s[run] = cpu_seconds(server) - before_s;
    }
    return status == CLI_OK && side != FILES ? space_stop(space, server) : status;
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

/* A file of gzip or zstd may have several members, so the input is compressed only once. */
static int make_files(struct space *space, const char *compressor, uint64_t members)
{
    char count[24];

    (void)snprintf(count, sizeof(count), "%" PRIu64, members);
    return clients_run(&space->bench,
                       "$4 <\"$1\" >\"$2/one\"; cd \"$2\"; yes one | head -n \"$3\" | xargs cat >packed;"
                       "$4 -d <packed >plain; ln -f packed packed.zst; sync plain",
                       (const char *[4]){space->input_path, space->servers.list[FILES].dir, count, compressor}, NULL);
}

/* A script on the packed topic, against another script on one of the sides. A list ends with one without a name. */
struct contest {
    const char *name;
    const char *unit;
    const char *script;
    unsigned other_side;
    const char *other_script;
    const char *needs; /* without this program it is skipped */
    unsigned warm_ups; /* each side runs its script so often before the run that counts */
};

static int run_contest(struct space *space, const struct contest *contest, double megabytes)
{
    struct cat_times own = {0};
    struct cat_times other = {0};
    char path[PATH_MAX];
    int status = CLI_OK;

    if (contest->needs != NULL && !wire_find_program(contest->needs, path, sizeof(path))) {
        cli_note(space->bench.cli, "skipping '%s', which needs %s", contest->name, contest->needs);
        return CLI_OK;
    }
    for (unsigned run = 0; status == CLI_OK && run < space->options.runs; run++) {
        status = time_side(space, PACKED, contest->script, contest->warm_ups, &own, run);
        if (status == CLI_OK)
            status = time_side(space, contest->other_side, contest->other_script, contest->warm_ups, &other, run);
    }
    if (status == CLI_OK)
        report_cat(space, contest->name, contest->unit, &own, &other, megabytes);
    return status;
}

static int run_contests(struct space *space, const char *compressor, const struct contest *contests)
{
    uint64_t members = space_copies_for(space, CAT_BYTES_PER_S * space_seconds(space)) / space->repeats;
    uint64_t copies = members * space->repeats;
    int status = make_files(space, compressor, members);

    for (unsigned side = PLAIN; status == CLI_OK && side <= PACKED; side++)
        status = make_log(space, &space->servers.list[side], side == PACKED, copies);
    for (; status == CLI_OK && contests->name != NULL; contests++)
        status = run_contest(space, contests, (double)(copies * space->text_bytes) / SPACE_MB);
    return status;
}

int space_row_cat(struct space *space)
{
    static const struct contest contests[] = {
        {"cat against zcat", "x zcat", CAT_TOPIC, FILES, "exec gzip -dc" PACKED_FILE " >/dev/null", NULL, 0},
        {"cat against unpacked", "x unpacked", CAT_TOPIC, PLAIN, CAT_TOPIC, NULL, 0},
        {"a second cat", "x plain file", CAT_TOPIC, FILES, CAT_FILE, NULL, 1},
        {"a third cat", "x plain file", CAT_TOPIC, FILES, CAT_FILE, NULL, 2},
        {"sed", "x plain file", SED TOPIC_FILE, FILES, SED PLAIN_FILE, NULL, 0},
        {"walrus cat of a range", "x whole topic", "\"$3\" cat -o -1h" TOPIC_NAME " >/dev/null", PACKED,
         "\"$3\" cat" TOPIC_NAME " >/dev/null", NULL, 0},
        {0},
    };

    return run_contests(space, "gzip -6", contests);
}

int space_row_grep(struct space *space)
{
    static const char phrase[] = WALRUS_GREP PHRASE TOPIC_NAME OR_NONE;
    static const struct contest contests[] = {
        {"grep against zstdcat", "x zstdcat | grep", GREP_TOPIC, FILES,
         "zstd -dc <" PACKED_FILE " | grep" PHRASE OR_NONE, NULL, 0},
        {"grep against unpacked", "x unpacked", GREP_TOPIC, PLAIN, GREP_TOPIC, NULL, 0},
        {"walrus grep, a phrase", "x grep on a file", phrase, FILES, "LC_ALL=C grep" PHRASE PLAIN_FILE OR_NONE, NULL,
         0},
        {"walrus grep, an expression", "x grep on a file", WALRUS_GREP EXPRESSION TOPIC_NAME OR_NONE, FILES,
         "LC_ALL=C grep" EXPRESSION PLAIN_FILE OR_NONE, NULL, 0},
        {"walrus grep against rg", "x rg on a file", phrase, FILES, "rg" PHRASE PLAIN_FILE OR_NONE, "rg", 0},
        {"walrus grep against rg -z", "x rg -z", phrase, FILES, "rg -z" PHRASE PACKED_FILE ".zst" OR_NONE, "rg", 0},
        {0},
    };
    char path[PATH_MAX];

    if (wire_find_program("zstd", path, sizeof(path)))
        return run_contests(space, "zstd -3", contests);
    cli_note(space->bench.cli, "skipping the row grep, which needs zstd (apt-get install zstd)");
    return CLI_OK;
}

static int open_to_read(struct space *space, const char *dir, struct walrus_log **log)
{
    struct walrus_options options;
    struct walrus_error error = {0};
    int status = cli_options(space->bench.cli, &options);

    if (status != CLI_OK)
        return status;
    options.data_dir = dir;
    options.instance_key = NULL;
    options.access = WALRUS_READ_ONLY;
    return walrus_open(&options, log, &error) == WALRUS_OK ? CLI_OK : cli_fail(space->bench.cli, &error, NULL);
}

/* Opens the log for one read, so that every frame which the read needs is counted. */
static int read_once(struct space *space, const char *dir, uint64_t offset, uint64_t *frames)
{
    struct walrus_error error = {0};
    struct walrus_compression_info before;
    struct walrus_compression_info after;
    struct walrus_log *log = NULL;
    struct walrus_topic *topic = NULL;
    char bytes[RANDOM_READ_BYTES];
    size_t got = 0;
    int status = open_to_read(space, dir, &log);

    if (status != CLI_OK)
        return status;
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

/* ---- many readers ---- */

struct reader {
    struct walrus_topic *topic;
    struct walrus_position position;
    uint64_t offset;
};

/* The readers take turns, a piece each, until all are at their ends. */
static enum walrus_code read_in_turns(struct reader *readers, unsigned count, struct walrus_error *error)
{
    char piece[READER_PIECE_BYTES];

    for (bool has_read = true; has_read;) {
        has_read = false;
        for (struct reader *reader = readers; reader < readers + count; reader++) {
            size_t got = 0;
            enum walrus_code code =
                walrus_read_stream(reader->topic, &reader->position, reader->offset, piece, sizeof(piece), &got, error);

            if (code != WALRUS_OK)
                return code;
            reader->offset += got;
            has_read = has_read || got > 0;
        }
    }
    return WALRUS_OK;
}

/* Opens the log, and counts the frames that it decodes to read all topics, `together` at a time. */
static int count_frames(struct space *space, const char *dir, unsigned together, uint64_t *frames)
{
    struct reader readers[READERS] = {0};
    struct walrus_error error = {0};
    struct walrus_compression_info info;
    struct walrus_log *log = NULL;
    enum walrus_code code = WALRUS_OK;
    char name[32];
    int status = open_to_read(space, dir, &log);

    if (status != CLI_OK)
        return status;
    for (unsigned i = 0; code == WALRUS_OK && i < READERS; i++) {
        (void)snprintf(name, sizeof(name), "topic-%u", i);
        code = walrus_topic_open(log, name, 0, NULL, &readers[i].topic, &error);
    }
    for (unsigned i = 0; code == WALRUS_OK && i < READERS; i += together)
        code = read_in_turns(readers + i, together, &error);
    walrus_compression_info(log, &info);
    *frames = info.decoded_frames;
    for (unsigned i = 0; i < READERS; i++)
        walrus_topic_close(readers[i].topic);
    (void)walrus_close(log, NULL);
    return code == WALRUS_OK ? CLI_OK : cli_fail(space->bench.cli, &error, NULL);
}

static int make_topics(struct space *space, struct server *server)
{
    const double bytes_each = READER_BYTES_MIN + READER_BYTES_PER_S * space_seconds(space);
    const uint64_t lines_each = (uint64_t)(bytes_each / (double)space->text_bytes * (double)space->line_count) + 1;
    char path[sizeof(server->mount) + 32];
    size_t place = 0;
    int status = space_mount(space, server, true);

    for (unsigned i = 0; status == CLI_OK && i < READERS; i++) {
        (void)snprintf(path, sizeof(path), "%s/topic-%u", server->mount, i);
        status = space_write_lines(space, path, &place, lines_each, true);
    }
    if (status == CLI_OK)
        status = space_compress(space, server);
    return status == CLI_OK ? space_stop(space, server) : status;
}

static int report_memory_of_paste(struct space *space, struct server *server)
{
    char detail[96];
    int status = space_mount(space, server, true);

    if (status != CLI_OK)
        return status;
    const double before_mib = (double)server_statistic(server, "status", "VmRSS:") / 1024;
    status = clients_run(&space->bench, "exec paste \"$1\"/topic-* >/dev/null", (const char *[4]){server->mount}, NULL);
    if (status != CLI_OK)
        return status;
    const double peak_mib = (double)server_statistic(server, "status", "VmHWM:") / 1024;
    (void)snprintf(detail, sizeof(detail), "a peak of %.1f MiB against %.1f before paste", peak_mib, before_mib);
    bench_report_figure(&space->bench, "64 readers, memory", peak_mib - before_mib, "MiB more", detail);
    return space_stop(space, server);
}

int space_row_readers(struct space *space)
{
    struct server *server = &space->servers.list[0];
    uint64_t one_by_one = 0;
    uint64_t side_by_side = 0;
    char detail[96];
    int status = make_topics(space, server);

    if (status == CLI_OK)
        status = count_frames(space, server->dir, 1, &one_by_one);
    if (status == CLI_OK)
        status = count_frames(space, server->dir, READERS, &side_by_side);
    if (status != CLI_OK)
        return status;
    (void)snprintf(detail, sizeof(detail), "%" PRIu64 " frames against %" PRIu64, side_by_side, one_by_one);
    bench_report_figure(&space->bench, "64 readers, decoded",
                        one_by_one > 0 ? (double)side_by_side / (double)one_by_one : 1, "x one by one", detail);
    return report_memory_of_paste(space, server);
}
