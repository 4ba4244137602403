#include "tools/bench/cluster/spread.h"

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "service/base/clock.h"
#include "tools/bench/cluster/clients.h"
#include "tools/bench/cluster/sides.h"
#include "tools/server/cluster_ask.h"

#define LINE_BYTES 1000U
#define SETTLE_S 300U
#define LOOK_MS 200 /* a status costs the nodes CPU time, which is being measured */

struct spread {
    struct bench *bench;
    const struct spread_cluster *cluster;
    struct server *nodes;
    struct server *mounts;
    struct clients clients;
    unsigned writers;
    uint64_t lines; /* of each writer */
    json_t *status; /* the latest */
};

/* ---- the cluster's state ---- */

static bool look(struct spread *spread)
{
    struct cli cli = *spread->bench->cli;
    cli.data_dir = spread->nodes[0].dir;
    cli.instance_key = NULL;
    json_decref(spread->status);
    spread->status = NULL;
    sleep_ms(LOOK_MS);
    return cluster_try(&cli, CLUSTER_STATUS_REQUEST, CLUSTER_NODES_ONLY, &spread->status);
}

static bool is_current(const json_t *group, size_t size)
{
    const json_t *nodes = json_object_get(group, "nodes");
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        count += node_answers(node) && flag_of(node, "voter") && flag_of(node, "votes") && number_of(node, "lag") == 0;
    }
    return number_of(group, "leader") != 0 && count == size;
}

/* Every copy is in place, and has applied all that is committed. */
static bool is_settled(struct bench *bench, void *argument)
{
    struct spread *spread = argument;
    bool is_all = look(spread) && is_current(spread->status, spread->cluster->nodes);
    const json_t *shards = json_object_get(spread->status, "shards");
    (void)bench;
    for (size_t i = 0; i < json_array_size(shards); i++)
        is_all = is_all && is_current(json_array_get(shards, i), REPLICAS);
    return is_all && (shards == NULL || flag_of(spread->status, "balanced"));
}

static int settle(struct spread *spread)
{
    return servers_await(spread->bench, "all copies to be current", SETTLE_S, is_settled, spread);
}

static double cpu_seconds(const struct server *node)
{
    struct timespec used = {0};
    clockid_t clock;
    if (clock_getcpuclockid(node->pid, &clock) == 0)
        (void)clock_gettime(clock, &used);
    return (double)used.tv_sec + (double)used.tv_nsec / 1e9;
}

/* The status lists the nodes by id. Without shards it has no sizes. */
static void read_costs(const struct spread *spread, double costs[NODES_MAX][COST_COUNT])
{
    for (unsigned i = 0; i < spread->cluster->nodes; i++) {
        costs[i][COST_STORED] = (double)number_of(json_array_get(json_object_get(spread->status, "nodes"), i), "bytes");
        costs[i][COST_WRITTEN] = (double)server_statistic(&spread->nodes[i], "io", "write_bytes:");
        costs[i][COST_CPU] = cpu_seconds(&spread->nodes[i]);
    }
}

/* ---- starting and stopping ---- */

static int add_shards(struct spread *spread)
{
    char count[16];
    (void)snprintf(count, sizeof count, "%u", spread->cluster->shards);
    int status = clients_run(spread->bench, "\"$2\" -D \"$1\" cluster shards \"$3\" --timeout 5m",
                             (const char *[4]){spread->nodes[0].dir, spread->clients.walrus, count}, NULL);
    return status == CLI_OK ? settle(spread) : status;
}

static int begin(struct spread *spread, struct bench *bench, const struct spread_cluster *cluster, unsigned writers)
{
    struct servers *servers = bench->context;
    *spread = (struct spread){.bench = bench,
                              .cluster = cluster,
                              .nodes = servers->list,
                              .mounts = servers->list + NODES_MAX,
                              .writers = writers,
                              .lines = cluster->bytes / writers / LINE_BYTES + 1};
    int status = servers_begin(bench);
    if (status == CLI_OK)
        status = clients_prepare(bench, &spread->clients);
    if (status == CLI_OK)
        status = clients_write_input(bench, &spread->clients, spread->lines, LINE_BYTES);
    for (unsigned i = 0; status == CLI_OK && i < cluster->nodes; i++)
        status = nodes_start_one(bench, i);
    if (status == CLI_OK)
        status = settle(spread);
    if (status == CLI_OK && cluster->shards > 0)
        status = add_shards(spread);
    for (unsigned i = 0; status == CLI_OK && i < MOUNTS_MAX; i++)
        status =
            clients_mount(bench, &spread->clients, &spread->mounts[i], &spread->nodes[i * cluster->nodes / MOUNTS_MAX]);
    return status;
}

static int end(struct spread *spread, int status)
{
    json_decref(spread->status);
    for (unsigned i = 0; i < MOUNTS_MAX; i++)
        server_kill(&spread->mounts[i]);
    return servers_end(spread->bench, status);
}

/* ---- the loads ---- */

/* Shell text. $w is the number of a writer, $2 the number of writers, and $3 is walrus. Node 1 runs in ../1. */
static const struct {
    const char *create;
    const char *topic;
    const char *all;
} loads[LOAD_COUNT] = {
    [LOAD_TOPICS] = {"for w in $(seq 0 $(($2 - 1))); do : >>topic-$w; done", "topic-$w", "topic-*"},
    [LOAD_PARTITIONS] = {"cd ..; \"$3\" -D 1 topic create --partitions $2 split", "split/$w", "split/*"},
    [LOAD_HOT] = {": >>hot", "hot", "hot"},
};

/* The script runs in the first mount. */
static int run_in_mount(struct spread *spread, const char *body, double *seconds)
{
    char script[1024];
    char writers[16];
    (void)snprintf(script, sizeof script, "cd \"$1\"; %s", body);
    (void)snprintf(writers, sizeof writers, "%u", spread->writers);
    return clients_run(spread->bench, script,
                       (const char *[4]){spread->mounts[0].mount, writers, spread->clients.walrus}, seconds);
}

/* The mounts and the input are neighbors of the first mount. */
static int write_all(struct spread *spread, enum spread_load load, double *seconds)
{
    char script[512];
    (void)snprintf(script, sizeof script,
                   "for w in $(seq 0 $(($2 - 1))); do cat ../input >>../$((%u + w %% %u)).mount/%s & all=\"$all $!\"; "
                   "done; for one in $all; do wait $one || failed=1; done; test -z \"$failed\"",
                   NODES_MAX + 1, MOUNTS_MAX, loads[load].topic);
    return run_in_mount(spread, script, seconds);
}

static int check_size(struct spread *spread, enum spread_load load)
{
    char script[128];
    (void)snprintf(script, sizeof script, "test $(cat %s | wc -c) = %" PRIu64, loads[load].all,
                   spread->lines * LINE_BYTES * spread->writers);
    return run_in_mount(spread, script, NULL);
}

static int run_load(struct spread *spread, enum spread_load load, struct spread_result *result)
{
    double before[NODES_MAX][COST_COUNT] = {0};
    double after[NODES_MAX][COST_COUNT] = {0};
    *result = (struct spread_result){0};
    int status = run_in_mount(spread, loads[load].create, NULL);
    if (status == CLI_OK)
        status = settle(spread);
    if (status != CLI_OK)
        return status;
    read_costs(spread, before);
    status = write_all(spread, load, &result->seconds);
    if (status == CLI_OK)
        status = settle(spread);
    if (status != CLI_OK)
        return status;
    read_costs(spread, after);
    for (unsigned i = 0; i < spread->cluster->nodes; i++) {
        for (enum spread_cost cost = 0; cost < COST_COUNT; cost++) {
            if (after[i][cost] - before[i][cost] > result->busiest[cost])
                result->busiest[cost] = after[i][cost] - before[i][cost];
        }
    }
    return check_size(spread, load);
}

int spread_measure(struct bench *bench, const struct spread_cluster *cluster, unsigned load_count,
                   struct spread_result results[])
{
    struct spread spread;
    int status = begin(&spread, bench, cluster, SPREAD_WRITERS);
    for (enum spread_load load = 0; status == CLI_OK && load < load_count; load++)
        status = run_load(&spread, load, &results[load]);
    return end(&spread, status);
}

/* ---- memory and idle CPU ---- */

static bool is_past(struct bench *bench, void *end_ns)
{
    (void)bench;
    return monotonic_ns() >= *(const uint64_t *)end_ns;
}

static int rest(struct bench *bench, uint64_t rest_ns)
{
    uint64_t end_ns = monotonic_ns() + rest_ns;
    return servers_await(bench, "a pause to end", (unsigned)(rest_ns / 1000000000U) + SETTLE_S, is_past, &end_ns);
}

static int check_all_busy(const struct spread *spread)
{
    const json_t *shards = json_object_get(spread->status, "shards");
    for (size_t i = 0; i < json_array_size(shards); i++) {
        if (number_of(json_array_get(shards, i), "topics") == 0)
            return cli_error(spread->bench->cli, CLI_DATA, "shard %zu got none of %u topics", i + 1, spread->writers);
    }
    return CLI_OK;
}

static int measure_idle(struct spread *spread, uint64_t rest_ns, struct spread_footprint *footprint)
{
    double before[NODES_MAX] = {0};
    int status = rest(spread->bench, rest_ns);
    uint64_t begin_ns = monotonic_ns();
    for (unsigned i = 0; i < spread->cluster->nodes; i++)
        before[i] = cpu_seconds(&spread->nodes[i]);
    if (status == CLI_OK)
        status = rest(spread->bench, rest_ns);
    double seconds = (double)(monotonic_ns() - begin_ns) / 1e9;
    for (unsigned i = 0; i < spread->cluster->nodes; i++) {
        double share = (cpu_seconds(&spread->nodes[i]) - before[i]) / seconds;
        footprint->idle_cpu = share > footprint->idle_cpu ? share : footprint->idle_cpu;
    }
    return status;
}

int spread_measure_footprint(struct bench *bench, const struct spread_cluster *cluster, uint64_t rest_ns,
                             struct spread_footprint *footprint)
{
    struct spread spread;
    struct spread_result result;
    *footprint = (struct spread_footprint){0};
    int status = begin(&spread, bench, cluster, 3 * cluster->shards);
    if (status == CLI_OK)
        status = run_load(&spread, LOAD_TOPICS, &result);
    if (status == CLI_OK)
        status = check_all_busy(&spread);
    if (status == CLI_OK)
        status = measure_idle(&spread, rest_ns, footprint);
    footprint->peak_bytes = nodes_peak_bytes(bench, cluster->nodes);
    return end(&spread, status);
}
