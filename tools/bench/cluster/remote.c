/* The row `remote` of `walrus bench cluster`: a remote mount beside the mount of the node that it is connected to. */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/bench/cluster/sides.h"
#include "tools/bench/compare/wire.h"
#include "tools/cli/programs.h"

#define ECHOES 100U
#define LINE_BYTES 100U

struct places {
    char walrus[PATH_MAX];
    char credential[PATH_MAX];
    char input[PATH_MAX];
    const char *mounts[2]; /* the node's, and the remote one */
};

/* Runs a shell script with up to four arguments. Returns an exit code. */
static int run_script(struct bench *bench, const char *script, const char *const words[4], double *seconds)
{
    const char *argv[] = {"/bin/sh", "-ec", script, "sh", words[0], words[1], words[2], words[3], NULL};
    char output[PATH_MAX];
    int exit_status = -1;
    pid_t pid = 0;

    (void)snprintf(output, sizeof(output), "%s/script.log", bench->dir);
    uint64_t begin_ns = monotonic_ns();
    if (wire_start((char *const *)argv, output, &pid) == 0) {
        while (waitpid(pid, &exit_status, 0) < 0 && errno == EINTR) {
        }
    }
    if (seconds != NULL)
        *seconds = (double)(monotonic_ns() - begin_ns) / 1e9;
    return exit_status == 0 ? CLI_OK : cli_error(bench->cli, CLI_IO, "this failed on %s: %s", words[0], script);
}

static int write_input(struct bench *bench, const char *path, uint64_t bytes)
{
    FILE *input = fopen(path, "we");

    for (uint64_t line = 0; input != NULL && line < bytes / LINE_BYTES + 1; line++)
        (void)fprintf(input, "%0*llu\n", (int)LINE_BYTES - 1, (unsigned long long)line);
    bool written = input != NULL && ferror(input) == 0;
    if (input != NULL && fclose(input) == 0 && written)
        return CLI_OK;
    return cli_error(bench->cli, CLI_IO, "cannot write %s: %s", path, strerror(errno));
}

static bool is_mounted(struct bench *bench, void *mount)
{
    char path[PATH_MAX];

    (void)bench;
    (void)snprintf(path, sizeof(path), "%s/.walrus/version", (const char *)mount);
    return access(path, F_OK) == 0;
}

/* In a build directory, `walrus mount` finds the daemon only through PATH. */
static void put_daemon_on_path(void)
{
    const char *old = getenv("PATH");
    char daemon[PATH_MAX];
    char *path = NULL;

    if (!program_find("walrusfs", "../../fs", BINDIR_FROM_PRIVATE_DIR, daemon) ||
        asprintf(&path, "%s:%s", dirname(daemon), old != NULL ? old : "/usr/bin:/bin") < 0)
        return;
    (void)setenv("PATH", path, 1);
    free(path);
}

static int start_all(struct bench *bench, struct places *places)
{
    struct servers *servers = bench->context;
    struct server *node = &servers->list[0];
    struct server *remote = &servers->list[REPLICAS];
    char url[64];
    int status = servers_begin(bench);

    put_daemon_on_path();
    (void)program_find("walrus", "..", BINDIR_FROM_PRIVATE_DIR, places->walrus);
    (void)snprintf(servers->key, sizeof(servers->key), "%s/key", servers->dir);
    (void)snprintf(places->credential, PATH_MAX, "%s/credential", servers->dir);
    (void)snprintf(places->input, PATH_MAX, "%s/input", servers->dir);
    (void)snprintf(url, sizeof(url), "walrus://127.0.0.1:%u", node->client_port);
    places->mounts[0] = node->mount;
    places->mounts[1] = remote->mount;
    if (status == CLI_OK)
        status = server_add_mount(bench, node);
    if (status == CLI_OK)
        status = server_add_mount(bench, remote);
    if (status == CLI_OK)
        status = run_script(bench,
                            "umask 077; \"$3\" cluster key \"$1\"; "
                            "\"$3\" credential create bench --cluster-key \"$1\" --rights read,write >\"$2\"",
                            (const char *[4]){servers->key, places->credential, places->walrus}, NULL);
    status = nodes_start(bench, status);
    if (status == CLI_OK)
        status = server_start(bench, remote,
                              (const char *[]){places->walrus, "-D", url, "--credential", places->credential, "mount",
                                               "-f", "-oauto_unmount", remote->mount, NULL});
    for (size_t i = 0; status == CLI_OK && i < 2; i++)
        status = servers_await(bench, "a mount", SERVERS_START_S, is_mounted, (void *)places->mounts[i]);
    return status;
}

/* Each mount appends to a topic of its own. Both read the same one. */
static int time_cat(struct bench *bench, const struct places *places, unsigned run, struct remote_figures *figures)
{
    char topic[PATH_MAX];
    int status = CLI_OK;

    for (size_t i = 0; status == CLI_OK && i < 2; i++) {
        (void)snprintf(topic, sizeof(topic), "%s/topic-%u-%zu", places->mounts[i], run, i);
        status = run_script(bench, "cat \"$2\" >>\"$1\"", (const char *[4]){topic, places->input},
                            &figures->append_s[i][run]);
    }
    for (size_t i = 0; status == CLI_OK && i < 2; i++) {
        (void)snprintf(topic, sizeof(topic), "%s/topic-%u-1", places->mounts[i], run);
        status = run_script(bench, "cmp \"$1\" \"$2\"", (const char *[4]){topic, places->input}, NULL);
        if (status == CLI_OK)
            status = run_script(bench, "cat \"$1\" >/dev/null", (const char *[4]){topic}, &figures->read_s[i][run]);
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
    int status = run_script(bench, "echo x >>\"$1/echo\"", (const char *[4]){mount}, NULL);
    double first = metric(mount, name);
    double second = metric(mount, name);
    if (status == CLI_OK)
        status = run_script(bench, "for i in $(seq \"$2\"); do echo x >>\"$1/echo\"; done",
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
    int status = run_script(bench, "echo new >>\"$1/echo\"", (const char *[4]){places->mounts[0]}, NULL);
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
        status = write_input(bench, places.input, bytes);
    for (unsigned run = 0; status == CLI_OK && run < runs; run++)
        status = time_cat(bench, &places, run, figures);
    if (status == CLI_OK)
        status = count_round_trips(bench, places.mounts[1], &figures->round_trips);
    if (status == CLI_OK)
        status = count_connections(bench, &places, &figures->connections);
    server_kill(&servers->list[REPLICAS]);
    return servers_end(bench, status);
}
