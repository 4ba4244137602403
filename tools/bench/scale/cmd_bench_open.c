/*
 * walrus bench open, walrus bench topics - how long a log takes to open, after a close and after a kill, and what many
 * topics cost. Each opening is a process of its own, so that it has nothing from before but the kernel's cache.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/cli/bench_program.h"
#include "tools/cmd/commands.h"
#include "tools/cli/output.h"
#include "tools/cli/progress.h"
#include "tools/bench/common/bars.h"
#include "tools/bench/compare/bench.h"

#define ENTRY_BYTES 768u
#define SMALL_BYTES 64u
#define BATCH 1000u
#define ROUNDS_MAX 99u

struct bench_open {
    struct cli *cli;
    struct bench_shared shared;
    bool many_topics; /* `bench topics` */
    uint64_t bytes;
    uint64_t topics;
    uint64_t since_bytes; /* appended before each kill */
    uint64_t rounds;
    struct progress progress;
    uint64_t done; /* children that have ended */
    struct bars bars;
    char dir[BENCH_PATH_BYTES];
};

/* What a child has to tell. */
struct outcome {
    int status;
    uint64_t work_ns;
    uint64_t cpu_ns; /* of the process for that, which a busy machine leaves alone */
    uint64_t list_ns;
    uint64_t topics;
    uint64_t walked_bytes;
    uint64_t memory_bytes; /* the most that the process ever had resident */
};

typedef enum walrus_code child_work(struct bench_open *bench, struct walrus_log *log, struct outcome *outcome,
                                    struct walrus_error *error);

static uint64_t most_memory(void)
{
    struct rusage usage;

    return getrusage(RUSAGE_SELF, &usage) == 0 ? (uint64_t)usage.ru_maxrss * 1024 : 0;
}

static enum walrus_code open_log(const struct bench_open *bench, struct walrus_log **log, struct walrus_error *error)
{
    struct walrus_options options;
    enum walrus_code code = walrus_options_init(&options, error);

    options.data_dir = bench->dir;
    options.instance_key = NULL;
    options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    return code == WALRUS_OK ? walrus_open(&options, log, error) : code;
}

/* Opens the log in a child, does the work, and closes it or, with `die`, ends as a kill would end it. */
static int in_child(struct bench_open *bench, child_work *work, bool die, struct outcome *outcome)
{
    int ends[2];
    int ended = 0;
    pid_t child;

    memset(outcome, 0, sizeof(*outcome));
    int status = bench_touch_memory(bench->cli, bench->shared.touch_bytes);
    if (status != CLI_OK)
        return status;
    if (pipe(ends) != 0 || (child = fork()) < 0)
        return cli_error(bench->cli, CLI_UNAVAILABLE, "%s", strerror(errno));
    if (child == 0) {
        struct walrus_log *log = NULL;
        struct walrus_error error = {0};
        uint64_t begin_ns = monotonic_ns();
        uint64_t cpu_begin_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID);
        enum walrus_code code = open_log(bench, &log, &error);

        outcome->work_ns = monotonic_ns() - begin_ns;
        outcome->cpu_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID) - cpu_begin_ns;
        outcome->memory_bytes = most_memory();
        if (code == WALRUS_OK && work != NULL)
            code = work(bench, log, outcome, &error);
        if (code == WALRUS_OK && !die)
            code = walrus_close(log, &error);
        outcome->status = code == WALRUS_OK ? CLI_OK : cli_fail(bench->cli, &error, NULL);
        _exit(write(ends[1], outcome, sizeof(*outcome)) == (ssize_t)sizeof(*outcome) ? 0 : CLI_IO);
    }
    close(ends[1]);
    if (read(ends[0], outcome, sizeof(*outcome)) != (ssize_t)sizeof(*outcome))
        outcome->status = CLI_IO;
    close(ends[0]);
    if (waitpid(child, &ended, 0) < 0)
        outcome->status = CLI_IO;
    progress_update(&bench->progress, ++bench->done);
    if (cli_stop_signal() != 0)
        return CLI_TIMEOUT;
    return outcome->status;
}

/* ---- output ------------------------------------------------------------------------------------------------------ */

/* What is measured in each round gets a bar for each. */
static void add_bar(struct bench_open *bench, const char *what, double value, const char *unit)
{
    char name[64];
    size_t length = strlen(what);
    unsigned round = 1;

    for (size_t i = 0; i < bench->bars.count; i++)
        round += strncmp(bench->bars.list[i].name, what, length) == 0;
    snprintf(name, sizeof(name), "%s, %u", what, round);
    bars_add(&bench->bars, "walrus", name, unit, value, value, value);
}

static void say(struct bench_open *bench, const char *what, double value, const char *unit, const char *detail)
{
    progress_hide(&bench->progress);
    add_bar(bench, what, value, unit);
    if (bench->cli->json)
        out_json(&std_out,
                 json_pack("{s:s, s:f, s:s, s:s}", "what", what, "value", value, "unit", unit, "detail", detail));
    else
        out_printf(&std_out, "%-28s %12.3f %-10s %s\n", what, value, unit, detail);
    out_flush(&std_out);
}

static void say_open(struct bench_open *bench, const char *what, const struct outcome *outcome)
{
    char detail[120];

    snprintf(detail, sizeof(detail), "CPU %.1f ms, walked %.1f MiB, %.0f MiB resident", (double)outcome->cpu_ns / 1e6,
             (double)outcome->walked_bytes / (1u << 20), (double)outcome->memory_bytes / (1u << 20));
    say(bench, what, (double)outcome->work_ns / 1e6, "ms", detail);
}

/* ---- work -------------------------------------------------------------------------------------------------------- */

static enum walrus_code note_recovery(struct bench_open *bench, struct walrus_log *log, struct outcome *outcome,
                                      struct walrus_error *error)
{
    struct walrus_log_info info;
    enum walrus_code code = walrus_log_info(log, &info, error);

    (void)bench;
    if (code != WALRUS_OK)
        return code;
    outcome->walked_bytes = info.recovery_walked_bytes;
    outcome->topics = info.topic_count;
    return WALRUS_OK;
}

/* Batches to all topics in turn, as far as since_bytes goes. */
static enum walrus_code append_bytes(struct bench_open *bench, struct walrus_log *log, struct outcome *outcome,
                                     struct walrus_error *error)
{
    static char payload[ENTRY_BYTES];
    struct walrus_slice slices[BATCH];
    struct walrus_topic **topics = calloc(bench->topics, sizeof(struct walrus_topic *));
    enum walrus_code code = topics != NULL ? WALRUS_OK : WALRUS_E_NO_MEMORY;
    uint64_t made = 0;
    uint64_t done = 0;
    char name[32];

    memset(payload, 'x', sizeof(payload));
    for (size_t i = 0; i < BATCH; i++)
        slices[i] = (struct walrus_slice){payload, sizeof(payload)};
    for (; made < bench->topics && code == WALRUS_OK; made++) {
        snprintf(name, sizeof(name), "t%" PRIu64, made);
        code = walrus_topic_open(log, name, WALRUS_CREATE, NULL, &topics[made], error);
    }
    uint64_t begin_ns = monotonic_ns();
    for (uint64_t i = 0; code == WALRUS_OK && done < bench->since_bytes && cli_stop_signal() == 0; i++) {
        code = walrus_append_batch(topics[i % bench->topics], slices, BATCH, 0, NULL, error);
        done += (uint64_t)BATCH * ENTRY_BYTES;
    }
    outcome->work_ns = monotonic_ns() - begin_ns;
    free(topics);
    return code;
}

static int open_twice(struct bench_open *bench, const char *after_kill)
{
    struct outcome outcome;
    int status = in_child(bench, note_recovery, false, &outcome);

    if (status == CLI_OK) {
        say_open(bench, after_kill, &outcome);
        status = in_child(bench, note_recovery, false, &outcome);
    }
    if (status == CLI_OK)
        say_open(bench, "open after a close", &outcome);
    return status;
}

static int run_open(struct bench_open *bench)
{
    uint64_t since_bytes = bench->since_bytes;
    struct outcome outcome;

    bench->since_bytes = bench->bytes;
    int status = in_child(bench, append_bytes, true, &outcome);
    if (status == CLI_OK) {
        say(bench, "written", (double)bench->bytes / (1u << 30) / ((double)outcome.work_ns / 1e9), "GiB/s", "");
        status = open_twice(bench, "open after a kill");
    }
    bench->since_bytes = since_bytes;
    for (uint64_t round = 1; status == CLI_OK && round < bench->rounds; round++) {
        status = in_child(bench, append_bytes, true, &outcome);
        if (status == CLI_OK)
            status = open_twice(bench, "open after a kill");
    }
    return status;
}

/* ---- many topics ------------------------------------------------------------------------------------------------- */

static int count_node(const struct walrus_node *node, void *context)
{
    (void)node;
    (*(uint64_t *)context)++;
    return 0;
}

static enum walrus_code list(struct bench_open *bench, struct walrus_log *log, struct outcome *outcome,
                             struct walrus_error *error)
{
    uint64_t begin_ns = monotonic_ns();
    enum walrus_code code = walrus_list(log, "", count_node, &outcome->topics, error);

    (void)bench;
    outcome->list_ns = monotonic_ns() - begin_ns;
    return code;
}

static enum walrus_code make_topics(struct bench_open *bench, struct walrus_log *log, struct outcome *outcome,
                                    struct walrus_error *error)
{
    static char payload[SMALL_BYTES];
    uint64_t begin_ns = monotonic_ns();
    uint64_t cpu_begin_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID);
    enum walrus_code code = WALRUS_OK;
    struct walrus_topic_settings settings; /* whose topics they are is asked for once, as by the daemon, who knows it */
    char name[32];

    walrus_topic_settings_init(&settings);
    memset(payload, 'x', sizeof(payload));
    for (uint64_t i = 0; i < bench->topics && code == WALRUS_OK && cli_stop_signal() == 0; i++) {
        struct walrus_topic *topic = NULL;

        snprintf(name, sizeof(name), "topic-%06" PRIu64, i);
        code = walrus_topic_open(log, name, WALRUS_CREATE, &settings, &topic, error);
        if (code == WALRUS_OK)
            code = walrus_append(topic, payload, sizeof(payload), 0, NULL, error);
        walrus_topic_close(topic);
    }
    outcome->work_ns = monotonic_ns() - begin_ns;
    outcome->cpu_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID) - cpu_begin_ns;
    outcome->memory_bytes = most_memory();
    return code == WALRUS_OK ? list(bench, log, outcome, error) : code;
}

/*
 * What no log can save: the name written behind the others, the entry with its block's header into a page of its own,
 * and memory, as much as a topic takes. The same calls with the same sizes, and nothing else.
 */
static enum walrus_code make_barely(struct bench_open *bench, struct walrus_log *log, struct outcome *outcome,
                                    struct walrus_error *error)
{
    enum {
        BLOCK_FILES = 12,
        FILES = 1 + BLOCK_FILES,
        NAME_BYTES = 104,
        BLOCK_BYTES = 240,
        TOPIC_BYTES = 1000,
        PAGE = 4096
    };
    static const char payload[BLOCK_BYTES] = "x";
    int files[FILES];
    char path[BENCH_PATH_BYTES + 32];
    bool good = true;

    (void)log;
    (void)error;
    for (int i = 0; i < FILES; i++) {
        snprintf(path, sizeof(path), "%s-bare-%d", bench->dir, i);
        files[i] = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
        good = good && files[i] >= 0 &&
               (i == 0 || fallocate(files[i], 0, 0, (off_t)(bench->topics / BLOCK_FILES + 1) * PAGE) == 0);
    }
    uint64_t begin_ns = monotonic_ns();
    uint64_t cpu_begin_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID);
    for (uint64_t i = 0; good && i < bench->topics && cli_stop_signal() == 0; i++) {
        char *volatile topic = calloc(1, TOPIC_BYTES); /* stays, as the topic does */

        good = topic != NULL && pwrite(files[0], payload, NAME_BYTES, (off_t)(i * NAME_BYTES)) == NAME_BYTES &&
               pwrite(files[1 + i % BLOCK_FILES], payload, BLOCK_BYTES, (off_t)(i / BLOCK_FILES * PAGE)) == BLOCK_BYTES;
    }
    outcome->work_ns = monotonic_ns() - begin_ns;
    outcome->cpu_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID) - cpu_begin_ns;
    for (int i = 0; i < FILES; i++) {
        snprintf(path, sizeof(path), "%s-bare-%d", bench->dir, i);
        unlink(path);
    }
    return good ? WALRUS_OK : WALRUS_E_IO;
}

static enum walrus_code note_and_list(struct bench_open *bench, struct walrus_log *log, struct outcome *outcome,
                                      struct walrus_error *error)
{
    enum walrus_code code = note_recovery(bench, log, outcome, error);

    outcome->topics = 0;
    return code == WALRUS_OK ? list(bench, log, outcome, error) : code;
}

static int check_count(const struct bench_open *bench, const struct outcome *outcome)
{
    if (outcome->topics == bench->topics)
        return CLI_OK;
    return cli_error(bench->cli, CLI_DATA, "verification failed: the reopened log has %" PRIu64 " topics",
                     outcome->topics);
}

static void say_created(struct bench_open *bench, const char *what, const struct outcome *outcome, const char *detail)
{
    say(bench, what, (double)bench->topics / ((double)outcome->work_ns / 1e9) / 1e3, "K/s", detail);
}

static int run_topics(struct bench_open *bench)
{
    int status = CLI_OK;

    for (uint64_t round = 0; status == CLI_OK && round < bench->rounds; round++) {
        struct outcome outcome;
        char detail[120];

        bench_remove_tree(bench->dir);
        status = in_child(bench, make_topics, true, &outcome);
        if (status != CLI_OK || (status = check_count(bench, &outcome)) != CLI_OK)
            break;
        uint64_t disk_bytes;
        (void)bench_disk_bytes(bench->dir, &disk_bytes);
        snprintf(detail, sizeof(detail), "CPU %.1f ms, %.0f MiB resident, %.0f MiB of disk",
                 (double)outcome.cpu_ns / 1e6, (double)outcome.memory_bytes / (1u << 20),
                 (double)disk_bytes / (1u << 20));
        say_created(bench, "created, with one entry", &outcome, detail);
        status = in_child(bench, make_barely, true, &outcome);
        if (status != CLI_OK)
            break;
        say_created(bench, "  its calls and memory alone", &outcome, "");
        for (int after_close = 0; after_close < 2 && status == CLI_OK; after_close++) {
            status = in_child(bench, note_and_list, false, &outcome);
            if (status != CLI_OK || (status = check_count(bench, &outcome)) != CLI_OK)
                break;
            say_open(bench, after_close ? "open after a close" : "open after a kill", &outcome);
            say(bench, "list", (double)outcome.list_ns / 1e6, "ms", "");
        }
    }
    return status;
}

/* ---- options ----------------------------------------------------------------------------------------------------- */

enum { KEY_BYTES = CLI_KEY_PRIVATE, KEY_TOPICS, KEY_SINCE, KEY_ROUNDS };

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct bench_open *bench = state->input;
    bool valid = true;

    switch (key) {
    case KEY_BYTES:
        valid = cli_parse_bytes(argument, &bench->bytes);
        break;
    case KEY_SINCE:
        valid = cli_parse_bytes(argument, &bench->since_bytes);
        break;
    case KEY_TOPICS:
        bench->topics = bench_count_option(state, key, argument, 1, 1000000);
        break;
    case KEY_ROUNDS:
        bench->rounds = bench_count_option(state, key, argument, 1, ROUNDS_MAX);
        break;
    default:
        return bench_parse_shared(key, argument, state, &bench->shared);
    }
    if (!valid)
        bench_reject(state, key, argument);
    return 0;
}

static int run(struct bench_open *bench, int argc, char **argv)
{
    char top[BENCH_PATH_BYTES];
    int status;

    cli_parse(bench->cli, argc, argv, bench);
    status = bench_directory_make(bench->cli, bench->shared.dir, top);
    if (status != CLI_OK)
        return status;
    cli_catch_signals();
    snprintf(bench->dir, sizeof(bench->dir), "%.4000s/log", top);
    progress_begin(&bench->progress, bench->many_topics ? "topics" : "open", false,
                   (bench->many_topics ? 4 : 3) * bench->rounds);
    status = bench->many_topics ? run_topics(bench) : run_open(bench);
    progress_end(&bench->progress);
    bench_remove_tree(top);
    return bars_end(bench->cli, status, &bench->shared, bench->many_topics ? "A log with many topics" : "Opening a log",
                    &bench->bars);
}

static int run_bench_open(struct cli *cli, int argc, char **argv)
{
    static struct bench_open bench = {.bytes = (uint64_t)1 << 30, .topics = 10, .since_bytes = 500u << 20, .rounds = 3};

    bench.cli = cli;
    return run(&bench, argc, argv);
}

static const struct argp_option bench_open_options[] = {
    {"bytes", KEY_BYTES, "BYTES", 0, "size of the log (default 1G)", 0},
    {"topics", KEY_TOPICS, "N", 0, "number of topics (default 10)", 0},
    {"since", KEY_SINCE, "BYTES", 0, "bytes to append before each later kill (default 500M)", 0},
    {"rounds", KEY_ROUNDS, "N", 0, "number of kills (default 3)", 0},
    BENCH_DIR_OPTION,
    BENCH_TOUCH_OPTION,
    BENCH_CSV_OPTION("write the results as CSV: group,name,unit,value,low,high"),
    BENCH_PLOT_OPTION,
    {0},
};

const struct command cmd_bench_open = {
    .name = "bench open",
    .summary = BENCH_OPEN_SUMMARY,
    .parse = parse,
    .doc = "Measures how long a log takes to open after a kill and after a clean close. Each open runs in a new "
           "process. The page cache is not dropped.\v"
           "--json: one object per result: what, value, unit, detail.",
    .options = bench_open_options,
    .run = run_bench_open,
};

static int run_bench_topics(struct cli *cli, int argc, char **argv)
{
    static struct bench_open bench = {.many_topics = true, .topics = 100000, .rounds = 3};

    bench.cli = cli;
    return run(&bench, argc, argv);
}

static const struct argp_option bench_topics_options[] = {
    {"topics", KEY_TOPICS, "N", 0, "number of topics (default 100000)", 0},
    {"rounds", KEY_ROUNDS, "N", 0, "number of rounds, each with a new log (default 3)", 0},
    BENCH_DIR_OPTION,
    BENCH_TOUCH_OPTION,
    BENCH_CSV_OPTION("write the results as CSV: group,name,unit,value,low,high"),
    BENCH_PLOT_OPTION,
    {0},
};

const struct command cmd_bench_topics = {
    .name = "bench topics",
    .summary = BENCH_TOPICS_SUMMARY,
    .parse = parse,
    .doc = "Creates many topics with one small entry each. Then measures opening and listing the log, after a kill "
           "and after a clean close. For comparison, it times the bare system calls and allocations of the creation.\v"
           "--json: one object per result: what, value, unit, detail.",
    .options = bench_topics_options,
    .run = run_bench_topics,
};
