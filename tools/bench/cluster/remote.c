/* The row `remote` of `walrus bench cluster`: a remote mount beside the mount of the node that it is connected to. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "tools/bench/cluster/clients.h"
#include "tools/bench/cluster/relay.h"
#include "tools/bench/cluster/sides.h"

#define ECHOES 100U
#define LINE_BYTES 100U

struct places {
    struct clients clients;
    const char *mounts[2]; /* the node's, and the remote one */
};

static int start_all(struct bench *bench, struct places *places)
{
    struct servers *servers = bench->context;
    struct server *node = &servers->list[0];
    struct server *remote = &servers->list[REPLICAS];
    int status = servers_begin(bench);

    places->mounts[0] = node->mount;
    places->mounts[1] = remote->mount;
    if (status == CLI_OK)
        status = server_add_mount(bench, node);
    if (status == CLI_OK)
        status = clients_prepare(bench, &places->clients);
    status = nodes_start(bench, status);
    if (status == CLI_OK)
        status = clients_mount(bench, &places->clients, remote, node);
    return status == CLI_OK ? clients_await_mount(bench, node->mount) : status;
}

/* Each mount appends to a topic of its own. Both read the same one. */
static int time_cat(struct bench *bench, const struct places *places, unsigned run, struct remote_figures *figures)
{
    char topic[PATH_MAX];
    int status = CLI_OK;

    for (size_t i = 0; status == CLI_OK && i < 2; i++) {
        (void)snprintf(topic, sizeof(topic), "%s/topic-%u-%zu", places->mounts[i], run, i);
        status = clients_run(bench, "cat \"$2\" >>\"$1\"", (const char *[4]){topic, places->clients.input},
                             &figures->append_s[i][run]);
    }
    for (size_t i = 0; status == CLI_OK && i < 2; i++) {
        (void)snprintf(topic, sizeof(topic), "%s/topic-%u-1", places->mounts[i], run);
        status = clients_run(bench, "cmp \"$1\" \"$2\"", (const char *[4]){topic, places->clients.input}, NULL);
        if (status == CLI_OK)
            status = clients_run(bench, "cat \"$1\" >/dev/null", (const char *[4]){topic}, &figures->read_s[i][run]);
    }
    return status;
}

/* 0 if the mount does not report it. */
static double metric(const char *mount, const char *name)
{
    char line[PATH_MAX];
    double value = 0;

    (void)snprintf(line, sizeof(line), "%s/.walrus/metrics", mount);
    FILE *metrics = fopen(line, "re");
    while (metrics != NULL && fgets(line, sizeof(line), metrics) != NULL) {
        if (strncmp(line, name, strlen(name)) == 0)
            value = strtod(line + strlen(name), NULL);
    }
    if (metrics != NULL)
        (void)fclose(metrics);
    return value;
}

/* Reading the count takes requests too, so that cost is measured first. */
static int count_round_trips(struct bench *bench, const char *mount, double *round_trips)
{
    static const char name[] = "walrus_remote_requests_total ";
    char count[16];

    (void)snprintf(count, sizeof(count), "%u", ECHOES);
    int status = clients_run(bench, "echo x >>\"$1/echo\"", (const char *[4]){mount}, NULL);
    double first = metric(mount, name);
    double second = metric(mount, name);
    if (status == CLI_OK)
        status = clients_run(bench, "for i in $(seq \"$2\"); do echo x >>\"$1/echo\"; done",
                             (const char *[4]){mount, count}, NULL);
    *round_trips = (metric(mount, name) - second - (second - first)) / ECHOES;
    return status;
}

static int count_connections(struct bench *bench, const struct places *places, double *connections)
{
    int followers[REMOTE_FOLLOWERS];
    char path[PATH_MAX];
    char line[8];
    struct rlimit files;
    unsigned opened = 0;
    unsigned served = 0;

    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
    }
    (void)snprintf(path, sizeof(path), "%s/.follow/echo", places->mounts[1]);
    while (opened < REMOTE_FOLLOWERS && (followers[opened] = open(path, O_RDONLY | O_CLOEXEC)) >= 0)
        opened++;
    int status = clients_run(bench, "echo new >>\"$1/echo\"", (const char *[4]){places->mounts[0]}, NULL);
    for (unsigned i = 0; status == CLI_OK && i < opened; i++)
        served += read(followers[i], line, sizeof(line)) == 4;
    *connections = metric(places->mounts[1], "walrus_remote_connections_total ");
    while (opened > 0)
        (void)close(followers[--opened]);
    if (status == CLI_OK && served != REMOTE_FOLLOWERS)
        return cli_error(bench->cli, CLI_IO, "only %u of %u followers got the entry", served, REMOTE_FOLLOWERS);
    return status;
}

/* ---- behind a delay ---- */

static int time_workers(struct bench *bench, const char *mount, unsigned count, double *seconds)
{
    static const char script[] = "work() { for _ in $(seq \"$1\"); do read -r _ <&5; echo ack >&5; done; }; "
                                 "for _ in $(seq \"$2\"); do work \"$3\" 5<>\"$1/.work/jobs\" & all=\"$all $!\"; done; "
                                 "for each in $all; do wait \"$each\"; done";
    char workers[16];
    char jobs[16];

    (void)snprintf(workers, sizeof(workers), "%u", count);
    (void)snprintf(jobs, sizeof(jobs), "%u", DELAYED_JOBS);
    return clients_run(bench, script, (const char *[4]){mount, workers, jobs}, seconds);
}

static int time_delayed(struct bench *bench, const char *mount, unsigned run, struct remote_figures *figures)
{
    static const char *const scripts[] = {[DELAYED_LISTING] = "ls -l \"$1/listed\" >/dev/null",
                                          [DELAYED_LINES] = "sed -n '$p' \"$1/lines\" | grep -x 160000",
                                          [DELAYED_CAT] = "cat \"$1/large\" >/dev/null"};
    int status = CLI_OK;

    for (size_t work = 0; status == CLI_OK && work < sizeof(scripts) / sizeof(scripts[0]); work++)
        status = clients_run(bench, scripts[work], (const char *[4]){mount}, &figures->delayed_s[work][run]);
    if (status == CLI_OK)
        status = time_workers(bench, mount, 1, &figures->delayed_s[DELAYED_WORKER][run]);
    if (status == CLI_OK)
        status = time_workers(bench, mount, DELAYED_WORKERS, &figures->delayed_s[DELAYED_ALL_WORKERS][run]);
    return status;
}

static int fill_for_delay(struct bench *bench, const struct places *places, unsigned runs, uint64_t cat_bytes)
{
    char topics[16];
    char jobs[16];
    int status = clients_write_input(bench, &places->clients, cat_bytes / LINE_BYTES, LINE_BYTES);

    (void)snprintf(topics, sizeof(topics), "%u", DELAYED_TOPICS);
    (void)snprintf(jobs, sizeof(jobs), "%u", runs * (DELAYED_WORKERS + 1) * DELAYED_JOBS);
    if (status != CLI_OK)
        return status;
    return clients_run(bench,
                       "cat \"$2\" >>\"$1/large\"; cd \"$1\"; mkdir listed; touch $(seq -f listed/t%g \"$3\"); "
                       "seq 160000 >>lines; seq \"$4\" >>jobs",
                       (const char *[4]){places->mounts[0], places->clients.input, topics, jobs}, NULL);
}

static int measure_delayed(struct bench *bench, const struct places *places, unsigned runs, uint64_t delay_ns,
                           struct remote_figures *figures)
{
    struct servers *servers = bench->context;
    struct server *mount = &servers->list[REPLICAS + 1];
    struct relay relay;
    int number = relay_start(&relay, servers->list[0].client_port, delay_ns);

    if (number != 0)
        return cli_error(bench->cli, CLI_IO, "cannot start the relay: %s", strerror(number));
    int status = fill_for_delay(bench, places, runs, figures->delayed_cat_bytes);
    if (status == CLI_OK)
        status = clients_mount(bench, &places->clients, mount, &(struct server){.client_port = relay.port});
    for (unsigned run = 0; status == CLI_OK && run < runs; run++)
        status = time_delayed(bench, mount->mount, run, figures);
    /* After a failover the mount would reach a node directly. */
    if (status == CLI_OK && metric(mount->mount, "walrus_remote_connections_total ") != 1)
        status = cli_error(bench->cli, CLI_IO, "the delayed mount has lost its connection; try a shorter --delay");
    server_kill(mount);
    relay_stop(&relay);
    return status;
}

int remote_measure(struct bench *bench, unsigned runs, uint64_t bytes, uint64_t delay_ns,
                   struct remote_figures *figures)
{
    struct servers *servers = bench->context;
    struct places places;
    int status = start_all(bench, &places);

    if (status == CLI_OK)
        status = clients_write_input(bench, &places.clients, bytes / LINE_BYTES + 1, LINE_BYTES);
    for (unsigned run = 0; status == CLI_OK && run < runs; run++)
        status = time_cat(bench, &places, run, figures);
    if (status == CLI_OK)
        status = count_round_trips(bench, places.mounts[1], &figures->round_trips);
    if (status == CLI_OK)
        status = count_connections(bench, &places, &figures->connections);
    server_kill(&servers->list[REPLICAS]);
    figures->delayed_cat_bytes = MIN(bytes, DELAYED_CAT_BYTES);
    if (status == CLI_OK && delay_ns != 0)
        status = measure_delayed(bench, &places, runs, delay_ns, figures);
    return servers_end(bench, status);
}
