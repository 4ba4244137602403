/* The row `remote` of `walrus bench cluster`: a remote mount beside the mount of the node that it is connected to. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "tools/bench/cluster/clients.h"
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

int remote_measure(struct bench *bench, unsigned runs, uint64_t bytes, struct remote_figures *figures)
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
    return servers_end(bench, status);
}
