/*
 * walrus bench mount: the same work through the mount, through a mount that only counts (walrusfs-null) and through a
 * plain file, in turn, in one run.
 * What counts is the ratio between sides of one run. Each side of each run has a mount and a data directory of its own.
 */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/signals.h"
#include "tools/cli/bench_program.h"
#include "tools/cmd/commands.h"
#include "tools/cli/programs.h"
#include "tools/cli/progress.h"
#include "tools/bench/common/bars.h"
#include "tools/bench/compare/bench.h"
#include "tools/bench/compare/wire.h"
#include "tools/bench/mounts/mount_rows.h"
#include "tools/bench/mounts/writers.h"

#define PATH_BYTES 4352
#define LINE_BYTES 100u
#define MOUNT_WAIT_MS 10000
#define ENTRY_OVERHEAD_BYTES 40u              /* the most that a line's header and padding take */
#define STORED_BYTES_MAX ((uint64_t)16 << 30) /* by one mount of a sustained row */

struct mount_bench {
    struct cli *cli;
    unsigned runs;
    uint64_t duration_ns;
    uint64_t input_bytes;
    struct bench_shared shared;
    const char *transport;
    bool alone; /* only the sides of walrus */
    bool compares_revive;
    char walrus[PATH_BYTES];
    char walrusfs[PATH_BYTES];
    char null[PATH_BYTES];
    char dir[BENCH_PATH_BYTES];
    char input[PATH_BYTES];
    char target[PATH_BYTES]; /* the directory that the side writes into */
    const char *lines_path;  /* --lines; NULL: none */
    uint64_t line_count;     /* of that file */
    uint64_t lines_bytes;
    pid_t server;
    struct progress progress;
    uint64_t done; /* sides of runs */
    struct bars bars;
};

/* ---- mounts ---- */

static const char *program_of(const struct mount_bench *bench, const struct mount_side *side)
{
    return side->server == SERVER_WALRUS ? bench->walrusfs : bench->null;
}

static void exec_server(const struct mount_bench *bench, const struct mount_side *side, const char *data)
{
    static const char *const loops[] = {
        [SERVER_NULL] = NULL, [SERVER_LIBFUSE] = "libfuse", [SERVER_LIBFUSE_THREADS] = "libfuse-threads"};
    int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    dup2(null_fd, STDOUT_FILENO);
    dup2(null_fd, STDERR_FILENO);
    /* As a daemon has: the scheduler treats another session as another group, which changes where callers are woken. */
    setsid();
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (side->server == SERVER_WALRUS) {
        char options[128];
        snprintf(options, sizeof(options), "%s,transport=%s%s", side->options, bench->transport,
                 side->revival != NULL ? side->revival : "");
        execl(bench->walrusfs, "walrusfs", data, bench->target, "-f", "-o", options, (char *)NULL);
    } else {
        const char *loop = loops[side->server] != NULL ? loops[side->server] : bench->transport;
        execl(bench->null, "walrusfs-null", loop, bench->target, (char *)NULL);
    }
    _exit(127);
}

static int start(struct mount_bench *bench, const struct mount_side *side)
{
    char data[PATH_BYTES];
    struct stat before;
    struct stat now;
    bench->server = 0;
    snprintf(bench->target, sizeof(bench->target), "%s/target", bench->dir);
    snprintf(data, sizeof(data), "%s/data", bench->dir);
    if (mkdir(bench->target, 0700) != 0 || stat(bench->target, &before) != 0)
        return cli_error(bench->cli, CLI_IO, "cannot write %s: %s", bench->target, strerror(errno));
    if (side->server == SERVER_NONE)
        return CLI_OK;
    bench->server = fork();
    if (bench->server == 0)
        exec_server(bench, side, data);
    for (unsigned i = 0; bench->server > 0 && i < MOUNT_WAIT_MS; i++) {
        if (stat(bench->target, &now) == 0 && now.st_dev != before.st_dev) {
            sleep_ms(50); /* the handshake of its transport */
            return CLI_OK;
        }
        if (waitpid(bench->server, NULL, WNOHANG) != 0)
            break;
        sleep_ms(1);
    }
    return cli_error(bench->cli, CLI_UNAVAILABLE,
                     "%s did not mount; check that it is installed and that you may use /dev/fuse",
                     program_of(bench, side));
}

static void stop(struct mount_bench *bench)
{
    char data[PATH_BYTES];
    if (bench->server > 0) {
        signal_process(bench->server, SIGTERM);
        (void)wire_wait(bench->server);
        rmdir(bench->target);
        snprintf(data, sizeof(data), "%s/data", bench->dir);
        bench_remove_tree(data);
    } else if (bench->target[0] != '\0') {
        bench_remove_tree(bench->target);
    }
}

/* ---- the work ---- */

/* $F: the file, $DIR: the directory that it is in, $DATA: the log, $IN: the input, $WALRUS: the command, $COUNT: what
 * is counted as done. */
static int run_script(struct mount_bench *bench, const char *script, const char *input, uint64_t count)
{
    char file[PATH_BYTES + 16];
    char data[PATH_BYTES];
    char number[24];
    snprintf(file, sizeof(file), "%s/t0", bench->target);
    snprintf(data, sizeof(data), "%s/data", bench->dir);
    snprintf(number, sizeof(number), "%llu", (unsigned long long)count);
    pid_t child = fork();
    if (child == 0) {
        setenv("F", file, 1);
        setenv("DIR", bench->target, 1);
        setenv("DATA", data, 1);
        setenv("IN", input, 1);
        setenv("COUNT", number, 1);
        setenv("WALRUS", bench->walrus, 1);
        execlp("bash", "bash", "-c", script, (char *)NULL);
        _exit(127);
    }
    return wire_wait(child) == 0 ? CLI_OK : cli_error(bench->cli, CLI_IO, "the benchmark's command failed: %s", script);
}

static int make_input(struct mount_bench *bench)
{
    const char *path = bench->input;
    char line[LINE_BYTES];
    snprintf(bench->input, sizeof(bench->input), "%s/input", bench->dir);
    FILE *file = fopen(path, "we");
    for (uint64_t i = 0; file != NULL && i < bench->input_bytes / LINE_BYTES; i++) {
        memset(line, 'a' + (int)(i % 26), sizeof(line));
        line[LINE_BYTES - 1] = '\n';
        fwrite(line, 1, sizeof(line), file);
    }
    return file != NULL && fclose(file) == 0
               ? CLI_OK
               : cli_error(bench->cli, CLI_IO, "cannot write %s: %s", path, strerror(errno));
}

static int count_lines(struct mount_bench *bench)
{
    FILE *file = fopen(bench->lines_path, "re");
    struct stat about;
    if (file == NULL)
        return cli_error(bench->cli, CLI_IO, "cannot read %s: %s", bench->lines_path, strerror(errno));
    bool is_regular = fstat(fileno(file), &about) == 0 && S_ISREG(about.st_mode);
    for (int byte; is_regular && (byte = getc_unlocked(file)) != EOF;)
        bench->line_count += byte == '\n';
    bench->lines_bytes = is_regular ? (uint64_t)about.st_size : 0;
    fclose(file);
    return bench->line_count > 0
               ? CLI_OK
               : cli_error(bench->cli, CLI_IO, "cannot use %s: --lines needs a regular file with at least one line",
                           bench->lines_path);
}

/* A sustained row repeats its script until the run is long enough, or this mount has used its share of the disk. */
static int run_scripts(struct mount_bench *bench, const struct mount_row *row, const char *script,
                       struct work_done *done)
{
    bool has_lines = row->takes_lines && bench->lines_path != NULL;
    const char *input = has_lines ? bench->lines_path : bench->input;
    uint64_t lines = has_lines ? bench->line_count : bench->input_bytes / LINE_BYTES;
    uint64_t input_bytes = has_lines ? bench->lines_bytes : bench->input_bytes;
    uint64_t count = row->count == 0 || (row->before != NULL && row->count > lines) ? lines : row->count;
    uint64_t growth_bytes = row->appends_input ? input_bytes + lines * ENTRY_OVERHEAD_BYTES : 0;
    uint64_t stored_bytes = 0;
    int status = row->before != NULL ? run_script(bench, row->before, input, count) : CLI_OK;
    uint64_t begun_ns = monotonic_ns();
    bool repeats = true;

    while (status == CLI_OK && repeats) {
        status = run_script(bench, script, input, count);
        done->count += count;
        stored_bytes += growth_bytes;
        repeats = row->is_sustained && done->elapsed_ns + (monotonic_ns() - begun_ns) < bench->duration_ns &&
                  stored_bytes + growth_bytes <= STORED_BYTES_MAX && cli_stop_signal() == 0;
    }
    /* Otherwise the side that leaves the most in the page cache would look fastest. */
    if (status == CLI_OK && row->appends_input)
        status = run_script(bench, "sync \"$F\"", input, count);
    done->elapsed_ns += monotonic_ns() - begun_ns;
    if (status == CLI_OK && row->after != NULL)
        status = run_script(bench, row->after, input, count);
    return status;
}

static int run_side(struct mount_bench *bench, const struct mount_row *row, struct mount_side *side, unsigned run)
{
    const char *script = side->script != NULL ? side->script : row->script;
    struct work_done done = {0};
    int status;

    do {
        status = start(bench, side);
        if (status == CLI_OK && row->before == NULL)
            status = bench_touch_memory(bench->cli, bench->shared.touch_bytes);
        if (status == CLI_OK && script == NULL)
            status = writers_run(bench->cli, bench->target, side, bench->duration_ns, &done);
        else if (status == CLI_OK)
            status = run_scripts(bench, row, script, &done);
        stop(bench);
    } while (status == CLI_OK && row->is_sustained && done.elapsed_ns < bench->duration_ns && cli_stop_signal() == 0);
    if (status == CLI_OK)
        side->rates[run] = (double)done.count * 1e9 / (double)done.elapsed_ns;
    return status;
}

/* ---- the report ---- */

/* The picture leaves out the mounts that only count: they are of interest for work on the transports alone. */
static const char *picture_label(const struct mount_side *side)
{
    if (side->server == SERVER_WALRUS)
        return side->label != NULL ? side->label : side->name;
    if (side->server == SERVER_NONE)
        return side->label != NULL ? side->label : "a plain file";
    return "";
}

static void report_row(struct mount_bench *bench, const struct mount_row *row)
{
    if (!bench->cli->json)
        out_printf(&std_out, "%s: %s per second, median of %u\n", row->name, row->what, bench->runs);
    for (unsigned i = 0; i < row->side_count; i++) {
        const struct mount_side *side = &row->sides[i];
        double ratios[BENCH_RUNS_MAX];
        double low;
        double high;
        double rate = bench_median(side->rates, bench->runs, &low, &high);
        char group[96];
        snprintf(group, sizeof(group), "%s: %s", row->name, row->what);
        struct bar *bar = bars_add(&bench->bars, group, side->name, "per second", rate, low, high);
        if (bar != NULL) {
            bar->heading = row->title;
            bar->label = picture_label(side);
        }
        for (unsigned run = 0; run < bench->runs; run++)
            ratios[run] = row->sides[0].rates[run] / side->rates[run];
        double ratio = bench_median(ratios, bench->runs, &low, &high);
        if (bench->cli->json)
            out_json(&std_out, json_pack("{s:s, s:s, s:s, s:i, s:f, s:f, s:f, s:f}", "row", row->name, "side",
                                         side->name, "what", row->what, "runs", (int)bench->runs, "per_second", rate,
                                         "ratio", ratio, "ratio_low", low, "ratio_high", high));
        else if (i == 0)
            out_printf(&std_out, "  %-42s %12.0f\n", side->name, rate);
        else
            out_printf(&std_out, "  %-42s %12.0f   walrus is %.2f (%.2f .. %.2f) times that\n", side->name, rate, ratio,
                       low, high);
    }
    out_flush(&std_out);
}

static bool is_wanted(const struct mount_bench *bench, const struct mount_row *row)
{
    bool wanted = bench->cli->argument_count == 0 && !row->is_sustained && !row->needs_naming;
    for (unsigned i = 0; i < bench->cli->argument_count; i++)
        wanted = wanted || strcmp(bench->cli->arguments[i], row->name) == 0;
    return wanted;
}

static uint64_t count_sides(const struct mount_bench *bench)
{
    uint64_t count = 0;
    for (size_t i = 0; i < row_count; i++)
        count += is_wanted(bench, &all_rows[i]) ? (uint64_t)all_rows[i].side_count * bench->runs : 0;
    return count;
}

/* The sides of walrus come first in each row. */
static void drop_peers(void)
{
    for (size_t i = 0; i < row_count; i++) {
        while (all_rows[i].sides[all_rows[i].side_count - 1].server != SERVER_WALRUS)
            all_rows[i].side_count--;
    }
}

/* Each row gets its first side twice. */
static void compare_revive(void)
{
    for (size_t i = 0; i < row_count; i++) {
        struct mount_side *sides = all_rows[i].sides;
        sides[0].label = NULL;
        sides[1] = sides[0];
        sides[0].name = "walrus with -o revive";
        sides[0].revival = ",revive";
        sides[1].revival = ",revive=no";
        sides[1].name = "the same without it";
        all_rows[i].side_count = 2;
    }
}

static int run_rows(struct mount_bench *bench)
{
    int status = bench->lines_path != NULL ? count_lines(bench) : CLI_OK;
    if (status == CLI_OK)
        status = make_input(bench);
    if (bench->alone)
        drop_peers();
    if (bench->compares_revive)
        compare_revive();
    progress_begin(&bench->progress, "mount", false, count_sides(bench));
    for (size_t i = 0; i < row_count && status == CLI_OK; i++) {
        struct mount_row *row = &all_rows[i];
        if (!is_wanted(bench, row))
            continue;
        for (unsigned run = 0; run < bench->runs && status == CLI_OK; run++) {
            for (unsigned j = 0; j < row->side_count && status == CLI_OK; j++) {
                unsigned which = run % 2 == 0 ? j : row->side_count - 1 - j;
                status = cli_stop_signal() != 0 ? CLI_IO : run_side(bench, row, &row->sides[which], run);
                progress_update(&bench->progress, ++bench->done);
            }
        }
        progress_hide(&bench->progress);
        if (status == CLI_OK)
            report_row(bench, row);
    }
    progress_end(&bench->progress);
    return status;
}

/* ---- the command line ---- */

enum { KEY_RUNS = CLI_KEY_PRIVATE, KEY_DURATION, KEY_SIZE, KEY_TRANSPORT, KEY_WALRUSFS, KEY_PEER, KEY_LINES };

static const struct mount_row *find_row(const char *name)
{
    for (size_t i = 0; i < row_count; i++) {
        if (strcmp(all_rows[i].name, name) == 0)
            return &all_rows[i];
    }
    return NULL;
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct mount_bench *bench = state->input;
    switch (key) {
    case KEY_RUNS:
        bench->runs = (unsigned)bench_count_option(state, key, argument, 1, BENCH_RUNS_MAX);
        return 0;
    case KEY_DURATION:
        bench->duration_ns = bench_duration_option(state, key, argument);
        return 0;
    case KEY_SIZE:
        if (!cli_parse_bytes(argument, &bench->input_bytes) || bench->input_bytes < LINE_BYTES)
            bench_reject(state, key, argument);
        return 0;
    case KEY_LINES:
        bench->lines_path = argument;
        return 0;
    case KEY_TRANSPORT:
        bench->transport = argument;
        return 0;
    case ARGP_KEY_END:
        for (unsigned i = 0; i < bench->cli->argument_count; i++) {
            if (find_row(bench->cli->arguments[i]) == NULL)
                argp_error(state, "unknown row '%s'; --help lists the rows", bench->cli->arguments[i]);
        }
        return 0;
    case KEY_PEER:
        bench->alone = strcmp(argument, "none") == 0;
        bench->compares_revive = strcmp(argument, "revive") == 0;
        if (!bench->alone && !bench->compares_revive && strcmp(argument, "all") != 0)
            bench_reject(state, key, argument);
        return 0;
    case KEY_WALRUSFS:
        snprintf(bench->walrusfs, sizeof(bench->walrusfs), "%s", argument);
        return 0;
    default:
        return bench_parse_shared(key, argument, state, &bench->shared);
    }
}

/* A server beside the daemon that --walrusfs names is of that daemon's build, and so comes first. */
static void find_server(const struct mount_bench *bench, const char *name, char path[PATH_BYTES])
{
    char daemon[PATH_BYTES];
    snprintf(daemon, sizeof(daemon), "%s", bench->walrusfs);
    snprintf(path, PATH_BYTES, "%.4300s/%s", dirname(daemon), name);
    if (bench->walrusfs[0] == '\0' || access(path, X_OK) != 0)
        program_find(name, ".", ".", path);
}

/* A program that is missing is reported by the first row that needs it. */
static void find_programs(struct mount_bench *bench)
{
    find_server(bench, "walrusfs-null", bench->null);
    program_find("walrus", "..", BINDIR_FROM_PRIVATE_DIR, bench->walrus);
    if (bench->walrusfs[0] == '\0')
        program_find("walrusfs", "../../fs", BINDIR_FROM_PRIVATE_DIR, bench->walrusfs);
}

static int run_bench_mount(struct cli *cli, int argc, char **argv)
{
    static struct mount_bench bench;
    bench.cli = cli;
    bench.runs = 5;
    bench.duration_ns = 2000000000u;
    bench.input_bytes = (uint64_t)256 << 20;
    bench.transport = "auto";
    cli_parse(cli, argc, argv, &bench);
    find_programs(&bench);
    int status = bench_directory_make(cli, bench.shared.dir, bench.dir);
    if (status != CLI_OK)
        return status;
    cli_catch_signals();
    status = run_rows(&bench);
    bench_remove_tree(bench.dir);
    return bars_end(cli, status, &bench.shared, "Lines per second through the mount (longer is better)", &bench.bars);
}

static const struct argp_option bench_mount_options[] = {
    {"runs", KEY_RUNS, "N", 0, "runs of each side, 1 to 101 (default 5)", 0},
    {"duration", KEY_DURATION, "TIME", 0,
     "length of a run in the sustained rows and those with writer threads (default 2s)", 0},
    {"size", KEY_SIZE, "BYTES", 0, "size of the input, which has lines of 100 bytes (default 256M)", 0},
    {"lines", KEY_LINES, "FILE", 0,
     "use the lines of FILE as the input of the cat-drain, sed-drain, filter, pipe, unique and sustained-cat rows", 0},
    BENCH_TOUCH_OPTION,
    BENCH_DIR_OPTION,
    BENCH_CSV_OPTION("write the results as CSV: group,name,unit,value,low,high"),
    BENCH_PLOT_OPTION,
    {"transport", KEY_TRANSPORT, "auto|uring|plain", 0, "the FUSE transport (default auto)", 0},
    {"peer", KEY_PEER, "all|none|revive", 0,
     "none: measure only walrus, for example to compare two daemons; revive: compare walrus with and without -o revive "
     "(default all)",
     0},
    {"walrusfs", KEY_WALRUSFS, "FILE", 0, "the daemon to measure (default: the one that belongs to this walrus)", 0},
    {0},
};

const struct command cmd_bench_mount = {
    .name = "bench mount",
    .summary = BENCH_MOUNT_SUMMARY,
    .parse = parse,
    .arguments = "[ROW...]",
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc =
        "Does the same work through a walrus mount, a mount that only counts requests, and plain files. It prints the "
        "rates and their ratios.\v"
        "The rows, all by default: write, write10 and write10x1 (64-byte writes by one thread, by ten to ten topics, "
        "by ten to one topic); echo (echo >> in a loop); busy-poll (one writer with and without it); "
        "each10x1 (ten "
        "writers with sync=each). These use sync=none unless they name another setting.\n\n"
        "Five more rows use the default settings: cat-drain (cat .drain against walrus consume); "
        "cat-drain-pipe (both into a pipe); commands (walrus "
        "consume -j 4 against xargs -P 4 -n 1, which run true for up to 5,000 lines); commands-retries (the same with a timeout, a backoff, "
        "a delivery limit and a dead-letter topic); and sed-drain "
        "(sed on .drain, strict against at-least-once:1000, up to 100,000 lines).\n\n"
        "Four rows with the same settings measure the cost of exactly-once, and then compare the stored lines with the "
        "expected ones. filter-cheap (sed, up to 500,000 lines) and filter-costly (jq if it is installed, else awk; up "
        "to 50,000 lines) run a filter with walrus consume --batch 1000 --output, which starts it for each batch and "
        "syncs the results, and once between cat .drain and >>. unique-cat (cat, up to 5 million lines) and "
        "unique-write (a write for each line, up to 200,000) append to a topic with and without unique. They number "
        "the lines first, so that none is a repeat.\n\n"
        "The rows pipe (sed -n /GET/p) and pipe-state (awk, with a count for each first word) compare walrus pipe with "
        "the command alone, which reads one topic and appends to another. pipe-grep, pipe-awk and pipe-keys "
        "(with a state) compare it with the command between two plain files, on up to a million short lines. "
        "pipe-idle sends one line at a time through "
        "three stages, so its rate is the inverse of their delay.\n\n"
        "Four more rows of walrus pipe run only when they are named. pipe-waiting compares -j 8 with -j 1 for a script that "
        "waits 20 ms for each line. pipe-parallel compares -j 2 with GNU parallel, and pipe-coprocess --coprocess with one run "
        "between files; both need python3. pipe-coprocess-idle sends one line at a time through a coprocess.\n\n"
        "Four rows run only when they are named: sustained-cat-in, sustained-cat-out, sustained-echo and "
        "sustained-descriptor. They use the default settings, and repeat their work for --duration. "
        "The time of sustained-cat-in includes a final sync. It needs up to 16 GiB of disk, and then goes on with an "
        "empty log or file. sustained-cat-out reads a topic that is already packed.",
    .options = bench_mount_options,
    .run = run_bench_mount,
};
