/* clients.h - remote mounts and shell scripts for the benchmarks. Calls that return an exit code print why. */
#ifndef WALRUS_BENCH_CLIENTS_H
#define WALRUS_BENCH_CLIENTS_H

#include "tools/bench/cluster/servers.h"

struct clients {
    char walrus[PATH_MAX];
    char credential[PATH_MAX];
    char input[PATH_MAX];
};

/* Also puts them first in PATH, through which scripts and, in a build directory, `walrus mount` find them. */
void clients_find_programs(struct clients *clients);

/* Creates the cluster key and a credential, after servers_begin() and before the nodes start. */
int clients_prepare(struct bench *bench, struct clients *clients);

/* Runs `mount` as a remote mount that connects to `node`, and waits until it serves. */
int clients_mount(struct bench *bench, const struct clients *clients, struct server *mount, const struct server *node);

int clients_await_mount(struct bench *bench, const char *mount);

/* Fills clients->input with `count` different lines. */
int clients_write_input(struct bench *bench, const struct clients *clients, uint64_t count, unsigned line_bytes);

/* Runs a shell script with up to four arguments. `seconds` may be NULL. */
int clients_run(struct bench *bench, const char *script, const char *const words[4], double *seconds);

#endif
