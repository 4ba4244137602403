/* servers.h - the processes of one side of `walrus bench cluster`, with their directories and ports on loopback. */
#ifndef WALRUS_BENCH_SERVERS_H
#define WALRUS_BENCH_SERVERS_H

#include "tools/bench/compare/bench.h"

#define REPLICAS 3u
#define NODES_MAX 15u
#define MOUNTS_MAX 3u
#define SERVERS_MAX (NODES_MAX + MOUNTS_MAX)

struct server {
    pid_t pid; /* 0: not running */
    uint16_t client_port;
    uint16_t peer_port;
    char dir[BENCH_PATH_BYTES + 32];
    char log_path[BENCH_PATH_BYTES + 32];
    char mount[BENCH_PATH_BYTES + 48]; /* empty: none */
};

/* bench->context of every side. */
struct servers {
    struct server list[SERVERS_MAX];
    char dir[BENCH_PATH_BYTES + 16];
    char key[BENCH_PATH_BYTES + 32]; /* the cluster key's file; empty: none */
    uint64_t election_ms;            /* of walrus */
    void *side;                      /* the running side's own state */
};

/* Picks free ports and creates the directories. Returns an exit code, having printed the reason. */
int servers_begin(struct bench *bench);

/* Closes the loads' connections, kills the servers and removes their files. Returns `status`. */
int servers_end(struct bench *bench, int status);

/* Creates a mount point for a server that has not started. Returns an exit code, having printed the reason. */
int server_add_mount(struct bench *bench, struct server *server);

/* Starts a program as this server. Returns an exit code, having printed the reason. */
int server_start(struct bench *bench, struct server *server, const char *const *argv);

void server_kill(struct server *server);

/* The number after `label` in a file of /proc/PID, or 0. */
uint64_t server_statistic(const struct server *server, const char *file, const char *label);

/*
 * Calls `is_done` until it returns true. Fails with a message about `what` if that takes longer than `limit_s` or a
 * server exits, and without a message if a signal asks to stop. Returns an exit code.
 */
int servers_await(struct bench *bench, const char *what, unsigned limit_s,
                  bool (*is_done)(struct bench *bench, void *argument), void *argument);

#define LAST_MESSAGE_BYTES 512

/* Returns `last`, which gets the last line of a program's messages. */
const char *last_message(const char *log_path, char last[LAST_MESSAGE_BYTES]);

#define SERVERS_START_S 60u

#endif
