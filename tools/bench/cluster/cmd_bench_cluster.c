/* walrus bench cluster: its options, and its rows in turn. */
#include <stdlib.h>
#include <unistd.h>

#include "tools/bench/cluster/sides.h"
#include "tools/bench/cluster/spread.h"
#include "tools/bench/cluster/workers.h"
#include "tools/bench/common/bars.h"
#include "tools/bench/compare/jobs.h"
#include "tools/bench/compare/peers.h"
#include "tools/cli/bench_program.h"
#include "tools/cli/shared_options.h"

#define THREADS 4u
#define SCALE_SHARDS_MAX 96u
#define DEFAULT_SYNC_MS 200u /* of the daemon */
#define MIB ((double)(1u << 20))

struct cluster_bench {
    struct bench bench;
    struct bench_options options;
    struct servers servers;
    uint64_t memory_bytes;
    const char *lines_path; /* for the row results; NULL: made-up jobs */
    unsigned worker_count;  /* on a single server; 0: 1, 8 and 64 */
    bool with_nats;
    unsigned node_count; /* these are for the row scale */
    unsigned shard_count;
    struct bars bars;
};

/* ---- rates ---- */

static int compare(struct cluster_bench *cluster, const char *name, struct bench_side ours, bool many, bool with_nats)
{
    struct bench_scenario scenario = {.name = name,
                                      .latency_of = many ? "batch, window or Raft entry" : "entry",
                                      .duration_ns = cluster->options.write_duration_ns};

    scenario.sides[scenario.side_count++] = ours;
    (void)bare_raft_side(many, &scenario.sides[scenario.side_count++]);
    if (with_nats)
        scenario.sides[scenario.side_count++] = nats_replicas_side(&cluster->bench, many);
    return bench_scenario_run(&cluster->bench, &scenario);
}

static int run_batches(struct cluster_bench *cluster)
{
    return compare(cluster, "cluster, batches", nodes_side_batches(), true, false);
}

static int run_pipelined(struct cluster_bench *cluster)
{
    return compare(cluster, "cluster, pipelined", nodes_side_puts(true), true, cluster->with_nats);
}

static int run_single(struct cluster_bench *cluster)
{
    return compare(cluster, "cluster, one at a time", nodes_side_puts(false), false, cluster->with_nats);
}

/* ---- other results ---- */

static void report(const struct cluster_bench *cluster, const char *what, double value, const char *unit,
                   const char *detail)
{
    if (cluster->bench.cli->json)
        out_json(&std_out,
                 json_pack("{s:s, s:f, s:s, s:s}", "what", what, "value", value, "unit", unit, "detail", detail));
    else
        out_printf(&std_out, "%-32s %10.2f %-18s %s\n", what, value, unit, detail);
    out_flush(&std_out);
}

static int run_failover(struct cluster_bench *cluster)
{
    double seconds[BENCH_RUNS_MAX];
    double low, high;
    char detail[96];

    for (unsigned run = 0; run < cluster->options.runs; run++) {
        int status = nodes_measure_failover(&cluster->bench, &seconds[run]);

        if (status != CLI_OK)
            return status;
    }
    double median = bench_median(seconds, cluster->options.runs, &low, &high);
    snprintf(detail, sizeof(detail), "%.2f s (%.2f .. %.2f)", median, low, high);
    report(cluster, "failover", median * 1000 / (double)cluster->servers.election_ms, "election timeouts", detail);
    return CLI_OK;
}

static int run_memory(struct cluster_bench *cluster)
{
    uint64_t mean_bytes = (cluster->options.min_bytes + cluster->options.max_bytes) / 2;
    struct nodes_memory memory;
    char detail[96];

    cluster->bench.limit_per_thread = cluster->memory_bytes / mean_bytes / THREADS + 1;
    int status = nodes_measure_memory(&cluster->bench, &memory);
    if (status != CLI_OK)
        return status;
    snprintf(detail, sizeof(detail), "%.0f MiB of payloads", (double)memory.payload_bytes / MIB);
    report(cluster, "peak memory, replicating", (double)memory.replicating_bytes / MIB, "MiB", detail);
    snprintf(detail, sizeof(detail), "a new node caught up in %.1f s", memory.catch_up_s);
    report(cluster, "peak memory, catching up", (double)memory.joining_bytes / MIB, "MiB", detail);
    return CLI_OK;
}

/* ---- shards ---- */

static const char *const load_names[LOAD_COUNT] = {"36 topics", "36 partitions", "one hot topic"};

/* The ideal is the three-node figure, times 3 / N. A file system in memory counts no written bytes. */
static void report_spread(struct cluster_bench *cluster, unsigned nodes, enum spread_load load,
                          const struct spread_result *result, const struct spread_result *on_three)
{
    static const char *const cost_names[COST_COUNT] = {"stored", "written", "CPU"};

    for (enum spread_cost cost = 0; cost < COST_COUNT; cost++) {
        const char *unit = cost == COST_CPU ? "s" : "MiB";
        double value = result->busiest[cost] / (cost == COST_CPU ? 1 : MIB);
        char what[64], detail[96];

        if (on_three->busiest[cost] <= 0)
            continue;
        double ratio = result->busiest[cost] / (on_three->busiest[cost] * REPLICAS / nodes);
        snprintf(what, sizeof(what), "%s, %u nodes, %s", load_names[load], nodes, cost_names[cost]);
        snprintf(detail, sizeof(detail), "%.2f %s on the busiest node", value, unit);
        report(cluster, what, ratio, "times the ideal", detail);
        snprintf(what, sizeof(what), "%s: %s", load_names[load], cost_names[cost]);
        snprintf(detail, sizeof(detail), "%u nodes, %.2f times the ideal", nodes, ratio);
        struct bar *bar = bars_add(&cluster->bars, what, detail, unit, value, value, value);
        if (bar == NULL)
            continue;
        bar->is_ours = true;
        if (cost != COST_STORED)
            bar->label = ""; /* the other costs have the same shape, so only the report and the CSV file have them */
    }
}

static int run_spread(struct cluster_bench *cluster, uint64_t bytes)
{
    struct spread_result on_three[LOAD_COUNT] = {0}, results[LOAD_COUNT];
    struct spread_cluster plan = {.shards = cluster->shard_count, .bytes = bytes};

    while (plan.nodes < cluster->node_count) {
        plan.nodes = plan.nodes + REPLICAS < cluster->node_count ? plan.nodes + REPLICAS : cluster->node_count;
        int status = spread_measure(&cluster->bench, &plan, LOAD_COUNT, results);
        if (status != CLI_OK)
            return status;
        if (plan.nodes == REPLICAS)
            memcpy(on_three, results, sizeof(results));
        for (enum spread_load load = 0; load < LOAD_COUNT; load++)
            report_spread(cluster, plan.nodes, load, &results[load], &on_three[load]);
    }
    return CLI_OK;
}

static void report_median(const struct cluster_bench *cluster, const char *what, const double *ratios)
{
    double low, high;
    double median = bench_median(ratios, cluster->options.runs, &low, &high);
    char detail[96];

    snprintf(detail, sizeof(detail), "%.2f .. %.2f", low, high);
    report(cluster, what, median, "of no shards", detail);
}

static int run_one_shard(struct cluster_bench *cluster, uint64_t bytes)
{
    double rates[BENCH_RUNS_MAX], cpu[BENCH_RUNS_MAX];

    for (unsigned run = 0; run < cluster->options.runs; run++) {
        struct spread_result by_shards[2];

        for (unsigned turn = run; turn < run + 2; turn++) {
            const struct spread_cluster plan = {REPLICAS, turn % 2, bytes};
            int status = spread_measure(&cluster->bench, &plan, 1, &by_shards[plan.shards]);

            if (status != CLI_OK)
                return status;
        }
        rates[run] = by_shards[0].seconds / by_shards[1].seconds;
        cpu[run] = by_shards[1].busiest[COST_CPU] / by_shards[0].busiest[COST_CPU];
    }
    report_median(cluster, "one shard, rate", rates);
    report_median(cluster, "one shard, CPU", cpu);
    return CLI_OK;
}

static int run_footprint(struct cluster_bench *cluster)
{
    const struct spread_cluster plan = {REPLICAS, cluster->shard_count * 4 / 3, cluster->memory_bytes};
    struct spread_footprint footprint;
    char detail[96];
    int status = spread_measure_footprint(&cluster->bench, &plan, 6 * cluster->options.write_duration_ns, &footprint);

    if (status != CLI_OK)
        return status;
    snprintf(detail, sizeof(detail), "%u shards and the directory on each node", plan.shards);
    report(cluster, "peak memory, busy shards", (double)footprint.peak_bytes / MIB, "MiB", detail);
    report(cluster, "CPU, idle shards", 100 * footprint.idle_cpu, "% of one CPU", detail);
    return CLI_OK;
}

static int run_scale(struct cluster_bench *cluster)
{
    if (access("/dev/fuse", W_OK) != 0)
        return cli_error(cluster->bench.cli, CLI_UNAVAILABLE, "the row scale needs /dev/fuse");
    int status = run_spread(cluster, cluster->memory_bytes / 4);
    status = bars_end(cluster->bench.cli, status, &cluster->options.shared,
                      "The busiest node, for the same writes; shorter is better", &cluster->bars);
    if (status == CLI_OK)
        status = run_one_shard(cluster, cluster->memory_bytes / 4);
    return status == CLI_OK ? run_footprint(cluster) : status;
}

/* ---- jobs ---- */

static int run_jobs(struct cluster_bench *cluster)
{
    if (access("/dev/fuse", W_OK) != 0)
        return cli_error(cluster->bench.cli, CLI_UNAVAILABLE, "the row jobs needs /dev/fuse");
    return workers_against_writers(&cluster->bench);
}

static int run_jobs_single(struct cluster_bench *cluster)
{
    if (access("/dev/fuse", W_OK) != 0)
        return cli_error(cluster->bench.cli, CLI_UNAVAILABLE, "the rows jobs-single, results and live need /dev/fuse");
    const struct walrus_sync_policy each = cluster->bench.sync;
    if (cluster->options.consistency != NULL) /* then Redis does not wait for syncs either */
        cluster->bench.sync = (struct walrus_sync_policy){WALRUS_SYNC_EVERY, DEFAULT_SYNC_MS};
    int status = workers_against_peers(&cluster->bench, cluster->worker_count, cluster->with_nats, &cluster->bars);
    cluster->bench.sync = each;
    return bars_end(cluster->bench.cli, status, &cluster->options.shared,
                    cluster->with_nats || cluster->options.consistency != NULL
                        ? "Jobs taken and acknowledged (longer is better)"
                        : "Jobs taken and durably acknowledged (longer is better)",
                    &cluster->bars);
}

static int run_results(struct cluster_bench *cluster)
{
    struct bench_options options = cluster->options;
    char *lines = NULL;
    int status = CLI_OK;

    if (cluster->lines_path != NULL)
        status = bench_read_lines(cluster->bench.cli, cluster->lines_path, &lines, &options.jobs_bytes);
    options.jobs = lines;
    options.has_results = true;
    cluster->bench.options = &options;
    if (status == CLI_OK)
        status = run_jobs_single(cluster);
    cluster->bench.options = &cluster->options;
    free(lines);
    return status;
}

static int run_live(struct cluster_bench *cluster)
{
    cluster->options.has_producers = true;
    int status = run_jobs_single(cluster);
    cluster->options.has_producers = false;
    return status;
}

/* ---- the rows ---- */

static const struct row {
    const char *name;
    unsigned threads;
    int (*run)(struct cluster_bench *cluster);
} rows[] = {
    {"batches", THREADS, run_batches},
    {"pipelined", THREADS, run_pipelined},
    {"single", 1, run_single},
    {"failover", 1, run_failover},
    {"memory", THREADS, run_memory},
    {"scale", 1, run_scale},
    {"jobs", WORKERS_MAX, run_jobs},
    {"jobs-single", WORKERS_MAX, run_jobs_single},
    {"results", WORKERS_MAX, run_results},
    {"live", 2 * WORKERS_MAX, run_live},
};
#define ROW_COUNT (sizeof(rows) / sizeof(rows[0]))
#define DEFAULT_ROW_COUNT (ROW_COUNT - 5)

static const struct row *find_row(const char *name)
{
    for (size_t i = 0; i < ROW_COUNT; i++) {
        if (strcmp(rows[i].name, name) == 0)
            return &rows[i];
    }
    return NULL;
}

static int run_row(struct cluster_bench *cluster, const struct row *row)
{
    struct bench *bench = &cluster->bench;

    bench->threads = row->threads;
    bench->limit_per_thread = UINT64_MAX;
    int status = bench_allocate(bench);
    /* The text protocol carries only text. */
    for (unsigned i = 0; status == CLI_OK && i < bench->threads; i++) {
        for (uint64_t at = 0; at < cluster->options.max_bytes; at++)
            bench->loads[i].payload[at] = (uint8_t)('a' + bench->loads[i].payload[at] % 26);
    }
    if (status == CLI_OK)
        status = row->run(cluster);
    bench_release(bench);
    return status;
}

/* ---- the command line ---- */

enum {
    KEY_RUNS = CLI_KEY_PRIVATE,
    KEY_DURATION,
    KEY_BYTES,
    KEY_ELECTION,
    KEY_LINES,
    KEY_NO_NATS,
    KEY_NODES,
    KEY_SHARDS,
    KEY_RETRIES,
    KEY_ACK_ON_READ,
    KEY_BATCH,
    KEY_WORKERS,
};

static bool is_named(const struct cli *cli, const char *row)
{
    for (unsigned i = 0; i < cli->argument_count; i++) {
        if (strcmp(cli->arguments[i], row) == 0)
            return true;
    }
    return false;
}

static void check_rows(const struct cluster_bench *cluster, struct argp_state *state)
{
    const struct cli *cli = cluster->bench.cli;
    int single_rows = is_named(cli, "jobs-single") + is_named(cli, "results") + is_named(cli, "live");

    for (unsigned i = 0; i < cli->argument_count; i++) {
        if (find_row(cli->arguments[i]) == NULL)
            argp_error(state, "unknown row '%s'; --help lists the rows", cli->arguments[i]);
    }
    if (!is_named(cli, "results") && cluster->lines_path != NULL)
        argp_error(state, "--lines needs the row results");
    if (single_rows == 0 && cluster->worker_count != 0)
        argp_error(state, "--workers needs one of the rows jobs-single, results and live");
    if (single_rows == 0 && !is_named(cli, "jobs") &&
        (cluster->options.has_retries || cluster->options.consistency != NULL || cluster->options.acks_on_read))
        argp_error(
            state,
            "--retries, --consistency and --ack-on-read need one of the rows jobs, jobs-single, results and live");
    if (cluster->options.batch_jobs != 0 && (cli->argument_count != 1 || !is_named(cli, "jobs-single")))
        argp_error(state, "--batch needs the row jobs-single, and no other");
    if (is_named(cli, "scale") + single_rows != 1 &&
        (cluster->options.shared.csv_path != NULL || cluster->options.shared.plot_path != NULL))
        argp_error(state, "--csv and --plot need exactly one of the rows scale, jobs-single, results and live");
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct cluster_bench *cluster = state->input;
    bool valid = true;

    switch (key) {
    case KEY_RUNS:
        cluster->options.runs = (unsigned)bench_count_option(state, key, argument, 1, BENCH_RUNS_MAX);
        break;
    case KEY_DURATION:
        cluster->options.write_duration_ns = bench_duration_option(state, key, argument);
        break;
    case KEY_BYTES:
        valid = cli_parse_bytes(argument, &cluster->memory_bytes);
        break;
    case KEY_ELECTION:
        cluster->servers.election_ms = bench_duration_option(state, key, argument) / 1000000;
        valid = cluster->servers.election_ms > 0;
        break;
    case KEY_LINES:
        cluster->lines_path = argument;
        break;
    case KEY_NO_NATS:
        cluster->with_nats = false;
        break;
    case KEY_NODES:
        cluster->node_count = (unsigned)bench_count_option(state, key, argument, REPLICAS, NODES_MAX);
        break;
    case KEY_SHARDS:
        cluster->shard_count = (unsigned)bench_count_option(state, key, argument, 1, SCALE_SHARDS_MAX);
        break;
    case KEY_RETRIES:
        cluster->options.has_retries = true;
        break;
    case KEY_ACK_ON_READ:
        cluster->options.acks_on_read = true;
        break;
    case KEY_BATCH:
        cluster->options.batch_jobs = (unsigned)bench_count_option(state, key, argument, 1, JOBS_BATCH_MAX);
        break;
    case CLI_KEY_CONSISTENCY:
        shared_parse_consistency(argument, state, &cluster->bench.consistency);
        cluster->options.consistency = cluster->bench.consistency.mode == WALRUS_STRICTLY_AT_ONCE ? NULL : argument;
        break;
    case KEY_WORKERS:
        cluster->worker_count = (unsigned)bench_count_option(state, key, argument, 1, WORKERS_MAX);
        break;
    case ARGP_KEY_END:
        check_rows(cluster, state);
        break;
    default:
        return bench_parse_shared(key, argument, state, &cluster->options.shared);
    }
    if (!valid)
        bench_reject(state, key, argument);
    return 0;
}

static int run_bench_cluster(struct cli *cli, int argc, char **argv)
{
    static struct cluster_bench cluster = {
        .bench = {.options = &cluster.options,
                  .context = &cluster.servers,
                  .topic_count = 1,
                  .sync.mode = WALRUS_SYNC_EACH},
        .options =
            {.write_duration_ns = 2000000000u, .min_bytes = 500, .max_bytes = 1024, .batch_entries = 256, .runs = 3},
        .servers.election_ms = 1000,
        .memory_bytes = (uint64_t)1 << 30,
        .with_nats = true,
        .node_count = 9,
        .shard_count = 12,
    };
    struct bench_side unused;

    cluster.bench.cli = cli;
    cli_parse(cli, argc, argv, &cluster);
    if (!bare_raft_side(false, &unused))
        return cli_error(cli, CLI_UNAVAILABLE, "this walrus was built without clusters; build it with raft 0.22.1");
    if (cluster.with_nats && !peer_is_there(PEER_NATS)) {
        cli_note(cli, "nats is not installed (apt-get install nats-server); skipping it");
        cluster.with_nats = false;
    }
    int status = bench_directory_make(cli, cluster.options.shared.dir, cluster.bench.dir);
    if (status != CLI_OK)
        return status;
    unsetenv("WALRUS_INSTANCE_KEY");
    cli_catch_signals();
    for (size_t i = 0; status == CLI_OK && i < (cli->argument_count > 0 ? cli->argument_count : DEFAULT_ROW_COUNT); i++)
        status = run_row(&cluster, cli->argument_count > 0 ? find_row(cli->arguments[i]) : &rows[i]);
    bench_remove_tree(cluster.bench.dir);
    return status;
}

static const struct argp_option bench_cluster_options[] = {
    {"runs", KEY_RUNS, "N", 0, "runs of each side, 1 to 101 (default 3)", 0},
    {"duration", KEY_DURATION, "TIME", 0, "length of a run (default 2s)", 0},
    {"bytes", KEY_BYTES, "BYTES", 0,
     "data for the rows memory and scale; needs four times as much disk, and scale seven (default 1G)", 0},
    {"election-timeout", KEY_ELECTION, "TIME", 0, "election timeout of the walrus nodes (default 1s)", 0},
    {"lines", KEY_LINES, "FILE", 0, "use the lines of FILE, each at most 32 KiB, as the jobs of the row results", 0},
    {"no-nats", KEY_NO_NATS, NULL, 0, "do not measure NATS, even if it is installed", 0},
    {"nodes", KEY_NODES, "N", 0, "the largest cluster of the row scale, 3 to 15 (default 9)", 0},
    {"shards", KEY_SHARDS, "N", 0, "shards of the row scale, 1 to 96 (default 12)", 0},
    {"retries", KEY_RETRIES, NULL, 0, "give the workers' group " BENCH_RETRIES, 0},
    {"ack-on-read", KEY_ACK_ON_READ, NULL, 0, "let each read of a worker acknowledge its last jobs", 0},
    {"batch", KEY_BATCH, "N", 0, "the workers of jobs-single take N jobs at a time, 1 to 100; Redis gets COUNT N", 0},
    {"consistency", CLI_KEY_CONSISTENCY, "HOW", 0,
     "of the workers' group: strict (the default), or at-least-once:N, for which Redis gets appendfsync everysec", 0},
    {"workers", KEY_WORKERS, "N", 0, "run jobs-single, results and live only with N workers, 1 to 64", 0},
    BENCH_CSV_OPTION(
        "write the busiest node's costs in the row scale, or the rates of jobs-single, results or live, to FILE"),
    BENCH_PLOT_OPTION,
    BENCH_DIR_OPTION,
    {0},
};

const struct command cmd_bench_cluster = {
    .name = "bench cluster",
    .summary = BENCH_CLUSTER_SUMMARY,
    .parse = parse,
    .arguments = "[ROW...]",
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc =
        "Starts three walrus nodes on 127.0.0.1 and appends entries of 500 to 1024 bytes on the leader. It compares "
        "the "
        "rates with a bare libraft loop, and with a NATS JetStream stream of three replicas if nats-server is "
        "installed. Afterwards every walrus node must hold as many entries as were acknowledged.\v"
        "The rows that run by default: batches (four clients of the control socket, 256 entries each); pipelined (four "
        "TCP "
        "clients with 256 PUTs in flight each); single (one PUT at a time); failover (the time from killing the leader "
        "until a write succeeds); memory (the peak of any node while replicating, and while a new node catches up).\n\n"
        "The row scale runs only when it is named. It writes a quarter of --bytes through three remote mounts to 3, 6 "
        "and 9 nodes with shards: to 36 topics, to 36 partitions, and to one topic. It compares the busiest node's "
        "stored bytes, written bytes and CPU time with the ideal, which is 3/N of the figure for three nodes. It also "
        "compares one shard with none, and measures the memory and the idle CPU of a node with a third more shards "
        "than --shards.\n\n"
        "The rows jobs, jobs-single, results and live also run only when they are named. Each thread is a worker that "
        "reads one job of 100 bytes from .work and acknowledges it. jobs compares 64 workers with 64 writers of single "
        "lines, on the leader and on a follower. jobs-single compares 1, 8 and 64 workers on a single server with "
        "XREADGROUP and XACK of Redis with appendfsync always, and with a pull consumer of NATS, which does not sync, "
        "if they are installed. results does the same without NATS, but "
        "each job also stores its line as a result: with emit and ack in one write, and with XADD and XACK in one "
        "MULTI. Afterwards there must be one result for each job that was done. live starts with an empty queue, and "
        "gives each worker a producer that adds one job at a time, at most two ahead of it. Strict workers have "
        "producers that wait for the sync. PATH decides which Redis and NATS are measured.\n\n"
        "The libraft loop has no client and stores only its Raft log. It packs the payloads into entries of 256 KiB "
        "and "
        "keeps four in flight. walrus and the loop sync before they acknowledge; NATS does not.\n\n"
        "--json: for rates, one object per side, as bench writes prints; for the other rows, one object per "
        "result: what, value, unit, detail.",
    .options = bench_cluster_options,
    .run = run_bench_cluster,
};
