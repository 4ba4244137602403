#include "tools/bench/cluster/servers.h"

#include <errno.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/signals.h"
#include "tools/bench/compare/wire.h"

/* Returns a socket that keeps the port taken, or -1. */
static int pick_port(uint16_t *port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof(address);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd < 0)
        return -1;
    if (bind(fd, (struct sockaddr *)&address, size) != 0 || getsockname(fd, (struct sockaddr *)&address, &size) != 0) {
        close(fd);
        return -1;
    }
    *port = ntohs(address.sin_port);
    return fd;
}

static bool pick_ports(struct servers *servers)
{
    int sockets[2 * SERVERS_MAX];
    bool picked = true;

    for (unsigned i = 0; i < 2 * SERVERS_MAX; i++) {
        struct server *server = &servers->list[i / 2];

        sockets[i] = pick_port(i % 2 == 0 ? &server->client_port : &server->peer_port);
        picked = picked && sockets[i] >= 0;
    }
    for (unsigned i = 0; i < 2 * SERVERS_MAX; i++) {
        if (sockets[i] >= 0)
            close(sockets[i]);
    }
    return picked;
}

int servers_begin(struct bench *bench)
{
    struct servers *servers = bench->context;

    snprintf(servers->dir, sizeof(servers->dir), "%s/servers", bench->dir);
    servers->key[0] = '\0';
    bool created = mkdir(servers->dir, 0700) == 0;
    for (unsigned i = 0; created && i < SERVERS_MAX; i++) {
        struct server *server = &servers->list[i];

        snprintf(server->dir, sizeof(server->dir), "%s/%u", servers->dir, i + 1);
        snprintf(server->log_path, sizeof(server->log_path), "%s/%u.log", servers->dir, i + 1);
        server->mount[0] = '\0';
        created = mkdir(server->dir, 0700) == 0;
    }
    if (!created)
        return cli_error(bench->cli, CLI_IO, "cannot create directories in %s: %s", bench->dir, strerror(errno));
    if (!pick_ports(servers))
        return cli_error(bench->cli, CLI_UNAVAILABLE, "cannot get a port on 127.0.0.1: %s", strerror(errno));
    return CLI_OK;
}

int server_add_mount(struct bench *bench, struct server *server)
{
    snprintf(server->mount, sizeof(server->mount), "%s.mount", server->dir);
    if (mkdir(server->mount, 0700) != 0)
        return cli_error(bench->cli, CLI_IO, "cannot create %s: %s", server->mount, strerror(errno));
    return CLI_OK;
}

int server_start(struct bench *bench, struct server *server, const char *const *argv)
{
    int error = wire_start((char *const *)argv, server->log_path, &server->pid);

    return error == 0 ? CLI_OK
                      : cli_error(bench->cli, CLI_UNAVAILABLE, "cannot start %s: %s", argv[0], strerror(error));
}

void server_kill(struct server *server)
{
    /* A server with a mount gets the chance to unmount, so that its mount point can be removed. */
    bool unmounts = server->pid > 0 && server->mount[0] != '\0' && signal_process(server->pid, SIGTERM) == 0;

    for (unsigned i = 0; unmounts && i < SERVERS_START_S * 200 && !wire_has_ended(server->pid); i++)
        usleep(5000);
    wire_stop(server->pid);
    server->pid = 0;
}

uint64_t server_statistic(const struct server *server, const char *file, const char *label)
{
    char line[128];
    uint64_t value = 0;

    snprintf(line, sizeof(line), "/proc/%d/%s", (int)server->pid, file);
    FILE *lines = fopen(line, "re");
    while (lines != NULL && fgets(line, sizeof(line), lines) != NULL) {
        if (strncmp(line, label, strlen(label)) == 0)
            value = strtoull(line + strlen(label), NULL, 10);
    }
    if (lines != NULL)
        fclose(lines);
    return value;
}

int servers_end(struct bench *bench, int status)
{
    struct servers *servers = bench->context;

    for (unsigned i = 0; i < bench->threads; i++) {
        wire_close(bench->loads[i].wire);
        bench->loads[i].wire = NULL;
    }
    for (unsigned i = 0; i < SERVERS_MAX; i++)
        server_kill(&servers->list[i]);
    bench_remove_tree(servers->dir);
    return status;
}

const char *last_message(const char *log_path, char last[LAST_MESSAGE_BYTES])
{
    FILE *log = fopen(log_path, "re");

    snprintf(last, LAST_MESSAGE_BYTES, "it gave no reason");
    if (log != NULL) {
        while (fgets(last, LAST_MESSAGE_BYTES, log) != NULL)
            last[strcspn(last, "\n")] = '\0';
        fclose(log);
    }
    return last;
}

static int report_exit(const struct bench *bench, const char *what, const struct server *server)
{
    char last[LAST_MESSAGE_BYTES];

    return cli_error(bench->cli, CLI_UNAVAILABLE, "a server exited while waiting for %s: %s", what,
                     last_message(server->log_path, last));
}

int servers_await(struct bench *bench, const char *what, unsigned limit_s,
                  bool (*is_done)(struct bench *bench, void *argument), void *argument)
{
    struct servers *servers = bench->context;
    uint64_t end_ns = monotonic_ns() + (uint64_t)limit_s * 1000000000u;

    while (!is_done(bench, argument)) {
        if (cli_stop_signal() != 0)
            return CLI_TIMEOUT;
        for (unsigned i = 0; i < SERVERS_MAX; i++) {
            if (servers->list[i].pid > 0 && wire_has_ended(servers->list[i].pid))
                return report_exit(bench, what, &servers->list[i]);
        }
        if (monotonic_ns() > end_ns)
            return cli_error(bench->cli, CLI_UNAVAILABLE, "gave up waiting for %s after %u seconds", what, limit_s);
        usleep(5000);
    }
    return CLI_OK;
}
