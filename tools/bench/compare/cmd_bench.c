/* walrus bench writes|reads|batch: options, environment, and the life of the temporary directory. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/bench_program.h"
#include "tools/cmd/commands.h"
#include "tools/bench/compare/bench.h"
#include "tools/bench/compare/bench_plot.h"
#include "tools/bench/common/live.h"
#include "tools/bench/compare/peers.h"

#define DEFAULT_ENTRIES 500000u

struct arguments {
    struct bench_options options;
    bool entries_given;
    bool duration_given;
    bool sync_given;
};

enum {
    KEY_TOPICS = CLI_KEY_PRIVATE,
    KEY_DURATION,
    KEY_ENTRIES,
    KEY_MIN_SIZE,
    KEY_MAX_SIZE,
    KEY_BATCH,
    KEY_FSYNC,
    KEY_PEER,
    KEY_RUNS,
    KEY_BACKEND,
    KEY_MARK,
    KEY_JOURNAL,
};

/* "4", "1-8", "1,2,10": each number from 1 to BENCH_THREADS_MAX. */
static bool parse_threads(const char *text, struct bench_options *options)
{
    char copy[64];
    char *rest = copy;
    char *word;

    if (strlen(text) >= sizeof(copy))
        return false;
    strcpy(copy, text);
    options->threads_count = 0;
    while ((word = strsep(&rest, ",")) != NULL) {
        char *dash = strchr(word, '-');
        uint64_t low;
        uint64_t high;

        if (dash != NULL)
            *dash = '\0';
        if (!cli_parse_u64(word, &low) || !cli_parse_u64(dash != NULL ? dash + 1 : word, &high) || low == 0 ||
            low > high || high > BENCH_THREADS_MAX)
            return false;
        for (; low <= high && options->threads_count < BENCH_THREADS_MAX; low++)
            options->threads[options->threads_count++] = (unsigned)low;
    }
    return true;
}

/* "each,none,every:10ms" */
static bool parse_policies(const char *text, struct bench_options *options)
{
    char *copy = strdup(text);
    char *rest = copy;
    char *word;
    bool valid = copy != NULL;

    options->policy_count = 0;
    while (valid && (word = strsep(&rest, ",")) != NULL) {
        valid = options->policy_count < sizeof(options->policies) / sizeof(options->policies[0]) &&
                walrus_sync_policy_parse(word, &options->policies[options->policy_count], NULL) == WALRUS_OK;
        options->policy_count++;
    }
    free(copy);
    return valid;
}

static bool parse_peer(const char *text, enum bench_peer *peer)
{
    static const char *const names[] = {"auto", "none", "fdatasync", "dsync", "direct", "all", "shared"};

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strcmp(text, names[i]) == 0) {
            *peer = (enum bench_peer)i;
            return true;
        }
    }
    return false;
}

/* "redis,nats" */
static bool parse_peers(const char *text, unsigned *peers)
{
    char copy[64];
    char *rest = copy;
    char *word;

    *peers = 0;
    if (strlen(text) >= sizeof(copy))
        return false;
    strcpy(copy, text);
    while ((word = strsep(&rest, ",")) != NULL) {
        unsigned i = 0;

        while (i < PEER_COUNT && strcmp(word, peer_names[i]) != 0)
            i++;
        if (i == PEER_COUNT)
            return false;
        *peers |= 1u << i;
    }
    return true;
}

static bool parse_value(int key, const char *text, struct arguments *arguments)
{
    struct bench_options *options = &arguments->options;
    uint64_t number;

    switch (key) {
    case 't':
        return parse_threads(text, options);
    case KEY_TOPICS:
        options->topics = cli_parse_u64(text, &number) && number <= 100000 ? (unsigned)number : 0;
        return options->topics > 0;
    case KEY_DURATION:
        arguments->duration_given = true;
        if (!cli_parse_duration_ns(text, &options->write_duration_ns) || options->write_duration_ns == 0)
            return false;
        options->read_duration_ns = options->write_duration_ns;
        return true;
    case KEY_ENTRIES:
        arguments->entries_given = true;
        return cli_parse_u64(text, &options->entries);
    case KEY_MIN_SIZE:
        return cli_parse_bytes(text, &options->min_bytes) && options->min_bytes >= BENCH_PAYLOAD_MIN;
    case KEY_MAX_SIZE:
        return cli_parse_bytes(text, &options->max_bytes) && options->max_bytes <= (uint64_t)64 << 20;
    case KEY_BATCH:
        return cli_parse_u64(text, &options->batch_entries) && options->batch_entries > 0 &&
               options->batch_entries <= WALRUS_BATCH_ENTRIES_MAX;
    case KEY_FSYNC:
        arguments->sync_given = true;
        return parse_policies(text, options);
    case KEY_BACKEND:
        options->backend = text;
        return strcmp(text, "fd") == 0 || strcmp(text, "mmap") == 0;
    case KEY_MARK:
        options->mark_given = true;
        return cli_parse_bytes(text, &options->mark_bytes);
    case KEY_JOURNAL:
        options->journal_given = true;
        return cli_parse_bytes(text, &options->journal_bytes);
    case KEY_PEER:
        return options->kind == BENCH_PEERS ? parse_peers(text, &options->peers) : parse_peer(text, &options->peer);
    case KEY_RUNS:
        options->runs = cli_parse_u64(text, &number) && number <= BENCH_RUNS_MAX ? (unsigned)number : 0;
        return options->runs > 0;
    default:
        return false;
    }
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct arguments *arguments = state->input;

    switch (key) {
    case BENCH_KEY_LIVE:
        arguments->options.live = true;
        return 0;
    case 't':
    case KEY_TOPICS ... KEY_JOURNAL:
        if (!parse_value(key, argument, arguments))
            bench_reject(state, key, argument);
        return 0;
    default:
        return bench_parse_shared(key, argument, state, &arguments->options.shared);
    }
}

/* The variables of the reference; a variable without meaning is an error, not a default. */
static int read_environment(const struct cli *cli, struct arguments *arguments)
{
    static const struct {
        const char *variable;
        int key;
    } variables[] = {{"WALRUS_THREADS", 't'},
                     {"WALRUS_DURATION", KEY_DURATION},
                     {"WALRUS_BATCH_SIZE", KEY_BATCH},
                     {"WALRUS_FSYNC", KEY_FSYNC}};
    const char *writes = getenv("WALRUS_WRITE_DURATION");
    const char *reads = getenv("WALRUS_READ_DURATION");

    for (size_t i = 0; i < sizeof(variables) / sizeof(variables[0]); i++) {
        const char *text = getenv(variables[i].variable);

        if (text != NULL && !parse_value(variables[i].key, text, arguments))
            return cli_error(cli, CLI_USAGE, "invalid value '%s' in the environment variable %s; see --help", text,
                             variables[i].variable);
    }
    if (writes != NULL && !cli_parse_duration_ns(writes, &arguments->options.write_duration_ns))
        return cli_error(cli, CLI_USAGE,
                         "invalid value '%s' in the environment variable WALRUS_WRITE_DURATION; see --help", writes);
    if (reads != NULL && !cli_parse_duration_ns(reads, &arguments->options.read_duration_ns))
        return cli_error(cli, CLI_USAGE,
                         "invalid value '%s' in the environment variable WALRUS_READ_DURATION; see --help", reads);
    arguments->duration_given = arguments->duration_given || writes != NULL;
    return CLI_OK;
}

static int run_one(struct bench *bench, unsigned threads, const struct walrus_sync_policy *sync)
{
    static int (*const works[])(struct bench * bench) = {[BENCH_WRITES] = bench_writes,
                                                         [BENCH_READS] = bench_reads,
                                                         [BENCH_BATCH] = bench_batch,
                                                         [BENCH_PEERS] = bench_versus};
    int status;

    bench->threads = threads;
    bench->topic_count = bench->options->topics != 0 ? bench->options->topics : threads;
    bench->sync = *sync;
    bench->limit_per_thread = bench->options->entries == 0 ? UINT64_MAX : bench->options->entries / threads;
    status = bench_allocate(bench);
    if (status == CLI_OK)
        status = works[bench->options->kind](bench);
    bench_release(bench);
    return status;
}

static int run(struct bench *bench)
{
    const struct bench_options *options = bench->options;
    int status = bench_directory_make(bench->cli, options->shared.dir, bench->dir);

    if (status != CLI_OK)
        return status;
    if (options->shared.csv_path != NULL) {
        bench->csv = fopen(options->shared.csv_path, "we");
        if (bench->csv == NULL)
            status = cli_error(bench->cli, CLI_IO, "cannot write %s: %s", options->shared.csv_path, strerror(errno));
        bench_csv_header(bench);
    }
    if (options->live && status == CLI_OK)
        bench->live = live_begin(bench->cli);
    for (unsigned j = 0; j < options->threads_count; j++) {
        for (unsigned i = 0; status == CLI_OK && i < options->policy_count; i++)
            status = run_one(bench, options->threads[j], &options->policies[i]);
    }
    live_end(bench->live);
    if (status == CLI_OK)
        status = bench_plot_draw(bench);
    bench_plot_free(bench);
    if (bench->csv != NULL && fclose(bench->csv) != 0)
        status = cli_error(bench->cli, CLI_IO, "cannot write %s: %s", options->shared.csv_path, strerror(errno));
    bench_remove_tree(bench->dir);
    return status;
}

static int run_bench(struct cli *cli, enum bench_kind kind, int argc, char **argv)
{
    struct arguments arguments = {.options = {.kind = kind,
                                              .threads = {10},
                                              .threads_count = 1,
                                              .peers = (1u << PEER_COUNT) - 1,
                                              .write_duration_ns = 2000000000u,
                                              .read_duration_ns = 2000000000u,
                                              .entries = DEFAULT_ENTRIES,
                                              .min_bytes = 500,
                                              .max_bytes = 1024,
                                              .batch_entries = 256,
                                              .runs = 5}};
    static struct bench bench;
    static struct bench_plot plot;
    int status;

    if (kind == BENCH_PEERS) {
        parse_threads("1,10", &arguments.options);
        arguments.options.write_duration_ns = 1000000000u;
        arguments.options.runs = 3;
    }
    status = read_environment(cli, &arguments);
    if (status != CLI_OK)
        return status;
    cli_parse(cli, argc, argv, &arguments);
    if (!arguments.sync_given)
        parse_policies(kind == BENCH_WRITES || kind == BENCH_PEERS ? "none,each" : "none", &arguments.options);
    if (arguments.duration_given && !arguments.entries_given && (kind == BENCH_WRITES || kind == BENCH_BATCH))
        arguments.options.entries = 0;
    if (kind == BENCH_READS && arguments.options.entries == 0)
        return cli_error(cli, CLI_USAGE,
                         "--entries must be above 0: it is the number of entries written before reading");
    if (arguments.options.min_bytes > arguments.options.max_bytes)
        return cli_error(cli, CLI_USAGE, "--min-size is larger than --max-size");
    cli_catch_signals();
    bench.cli = cli;
    bench.options = &arguments.options;
    bench.plot = arguments.options.shared.plot_path != NULL ? &plot : NULL;
    if (kind == BENCH_PEERS)
        status = bench_peers_look(&bench);
    return status == CLI_OK ? run(&bench) : status;
}

static int run_bench_writes(struct cli *cli, int argc, char **argv)
{
    return run_bench(cli, BENCH_WRITES, argc, argv);
}

static int run_bench_reads(struct cli *cli, int argc, char **argv)
{
    return run_bench(cli, BENCH_READS, argc, argv);
}

static int run_bench_batch(struct cli *cli, int argc, char **argv)
{
    return run_bench(cli, BENCH_BATCH, argc, argv);
}

static int run_bench_peers(struct cli *cli, int argc, char **argv)
{
    return run_bench(cli, BENCH_PEERS, argc, argv);
}

static const struct argp_option bench_options[] = {
    {"threads", 't', "N|A-B|N,...", 0,
     "number of threads, 1 to 256; a range or list measures each in turn (default 10)", 0},
    {"topics", KEY_TOPICS, "N", 0, "number of topics; thread i uses topic i modulo N (default: as many as threads)", 0},
    {"duration", KEY_DURATION, "TIME", 0, "time limit of one run: 500ms, 30s, 2m, 1h (default 2s)", 0},
    {"entries", KEY_ENTRIES, "N", 0,
     "entries in one run, over all threads; 0: until the time limit "
     "(default 500000; 0 for writes and batch when a duration is given)",
     0},
    {"min-size", KEY_MIN_SIZE, "BYTES", 0, "smallest payload, at least 8 (default 500)", 0},
    {"max-size", KEY_MAX_SIZE, "BYTES", 0, "largest payload, at most 64M (default 1024)", 0},
    {"batch", KEY_BATCH, "N", 0, "entries in a batch, 1 to 2000 (default 256)", 0},
    {"fsync", KEY_FSYNC, "POLICY,...", 0,
     "sync policy: each, none or every:<n>ms; a list measures each in turn (default: none,each; "
     "batch and reads: none)",
     0},
    BENCH_DIR_OPTION,
    BENCH_CSV_OPTION("write the results as CSV (see below)"),
    BENCH_PLOT_OPTION,
    BENCH_LIVE_OPTION,
    {"peer", KEY_PEER, "auto|none|fdatasync|dsync|direct|all|shared", 0,
     "the plain loop to compare synced writes with (default auto: fdatasync); shared: one thread writes for all "
     "topics and syncs once; none: measure only walrus",
     0},
    {"backend", KEY_BACKEND, "fd|mmap", 0, "the log's backend (default: $WALRUS_BACKEND, else fd)", 0},
    {"journal", KEY_JOURNAL, "BYTES", 0,
     "size of the journal for synced appends to several topics; 0: no journal (default 4M)", 0},
    {"mark", KEY_MARK, "BYTES", 0, "bytes appended between two clean marks; 0: no marks (default 512M)", 0},
    {"runs", KEY_RUNS, "N", 0, "runs of each side, 1 to 101 (default 5)", 0},
    BENCH_TOUCH_OPTION,
    {0},
};

static const char bench_doc[] =
    "Does the same work with walrus and with plain files, in turn, and prints the rates, the latencies and the ratio "
    "of "
    "the rates. Every entry is verified.\v"
    "Options override these variables: WALRUS_FSYNC, WALRUS_THREADS, WALRUS_DURATION, WALRUS_WRITE_DURATION, "
    "WALRUS_READ_DURATION, WALRUS_BATCH_SIZE.\n\n"
    "The CSV file has a row for each second of a walrus run: timestamp,elapsed_seconds,writes_per_second,"
    "bytes_per_second,total_writes,total_bytes,dirty_pages_kb,dirty_ratio_percent (bench reads says reads for writes). "
    "Each run starts with #run,scenario,threads,topics,sync,run. Each scenario ends with a row for each side: "
    "#summary,scenario,side,threads,topics,sync,runs,entries_per_second,megabytes_per_second,p50_ns,p99_ns,p999_ns,"
    "max_ns,ratio. The ratio is the median of walrus's rate divided by that side's, and 0 for walrus.\n\n"
    "--json: one object per side with the same names, ratio_low and ratio_high.";

const struct command cmd_bench_writes = {
    .name = "bench writes",
    .summary = BENCH_WRITES_SUMMARY,
    .doc = bench_doc,
    .options = bench_options,
    .parse = parse,
    .run = run_bench_writes,
};

const struct command cmd_bench_reads = {
    .name = "bench reads",
    .summary = BENCH_READS_SUMMARY,
    .doc = bench_doc,
    .options = bench_options,
    .parse = parse,
    .run = run_bench_reads,
};

const struct command cmd_bench_batch = {
    .name = "bench batch",
    .summary = BENCH_BATCH_SUMMARY,
    .doc = bench_doc,
    .options = bench_options,
    .parse = parse,
    .run = run_bench_batch,
};

static const struct argp_option bench_peers_options[] = {
    {"threads", 't', "N|A-B|N,...", 0,
     "number of threads, 1 to 256; a range or list measures each in turn (default 1,10)", 0},
    {"topics", KEY_TOPICS, "N", 0, "number of topics; thread i uses topic i modulo N (default: as many as threads)", 0},
    {"duration", KEY_DURATION, "TIME", 0, "time limit of one run: 500ms, 30s (default 1s)", 0},
    {"entries", KEY_ENTRIES, "N", 0, "entries in one run, over all threads; 0: until the time limit (default 500000)",
     0},
    {"min-size", KEY_MIN_SIZE, "BYTES", 0, "smallest payload, at least 8 (default 500)", 0},
    {"max-size", KEY_MAX_SIZE, "BYTES", 0, "largest payload, at most 64M (default 1024)", 0},
    {"batch", KEY_BATCH, "N", 0, "entries in a batch or pipeline, 1 to 2000 (default 256)", 0},
    {"fsync", KEY_FSYNC, "POLICY,...", 0,
     "sync policy: each, none or every:<n>ms; a list measures each in turn (default: none,each)", 0},
    BENCH_DIR_OPTION,
    BENCH_CSV_OPTION("write the results as CSV, as bench writes does"),
    BENCH_PLOT_OPTION,
    BENCH_LIVE_OPTION,
    {"peer", KEY_PEER, "rocksdb,redis,nats", 0, "the logs to compare with (default: all that are installed)", 0},
    {"backend", KEY_BACKEND, "fd|mmap", 0, "the log's backend (default: $WALRUS_BACKEND, else fd)", 0},
    {"runs", KEY_RUNS, "N", 0, "runs of each side, 1 to 101 (default 3)", 0},
    BENCH_TOUCH_OPTION,
    {0},
};

const struct command cmd_bench_peers = {
    .name = "bench peers",
    .summary = BENCH_PEERS_SUMMARY,
    .doc =
        "Appends the same payloads to walrus, RocksDB's write-ahead log, Redis streams and NATS JetStream, singly and "
        "in "
        "batches, and prints rates, latencies and ratios. It uses those that are installed: librocksdb-dev, "
        "redis-server, "
        "nats-server.\v"
        "Each run starts its own server in an empty directory: Redis on a Unix socket, NATS on 127.0.0.1. Afterwards "
        "each log must hold as many entries as it acknowledged.\n\n"
        "With --fsync=each, RocksDB syncs and Redis uses appendfsync always. NATS is skipped, because it acknowledges "
        "without a sync. With other policies, RocksDB does not sync, Redis uses appendfsync everysec, and NATS stores "
        "its stream in files. RocksDB's memory table is large enough that it never flushes, except with "
        "--entries=0, where it has 1 GiB.\n\n"
        "The environment, the CSV file and --json are those of bench writes.",
    .options = bench_peers_options,
    .parse = parse,
    .run = run_bench_peers,
};
