/*
 * server.h - the daemon's core: one open log, and the request to stop. The mount, the control socket, the HTTP server
 * and the extensions all work on it. serve.c puts them together.
 */
#ifndef WALRUSFS_SERVER_H
#define WALRUSFS_SERVER_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "fs/process/options.h"
#include "fs/process/sandbox.h"
#include "fs/state/error_list.h"
#include "service/control/control_server.h"
#include "service/core/service.h"

struct node_options;
struct transport;

struct server {
    struct fs_options *options;
    struct sandbox sandbox;
    /* valid while the log is open */
    struct service *service;
    struct node_options *node_options; /* NULL unless this is a cluster node */
    bool log_read_only;                /* it could not be opened for writing */
    int directory_fd; /* of the log: the data directory, or the key's directory in it; -1 if it is remote */
    uint64_t started_ns;
    struct control_server control;
    atomic_bool has_lost_files;
    char loss[ERROR_TEXT_BYTES]; /* says which; constant once that flag is set */

    pthread_mutex_t mutex; /* guards the rest */
    pthread_cond_t changed;
    struct transport *transport; /* that server_stop() must interrupt, or NULL */
    bool stopping;
    int exit_code;
};

void server_init(struct server *server, struct fs_options *options);
void server_fini(struct server *server);

/* Asks the daemon to shut down as SIGTERM does. It exits with the first code that is not 0. Any thread. */
void server_stop(struct server *server, int exit_code);
bool server_is_stopping(struct server *server);

/* Waits for server_stop(). */
void server_wait(struct server *server);

/* Sets the transport that server_stop() and server_interrupt() interrupt. NULL clears it. */
void server_set_transport(struct server *server, struct transport *transport);

/* Ends transport_run() without a request to stop. Any thread. */
void server_interrupt(struct server *server);

/*
 * For a local log, on one thread. Returns true once: when it finds that the log's files are no longer in place, which
 * it reports. The log then refuses changes, and the daemon is unhealthy.
 */
bool server_find_lost_files(struct server *server);

/* The sysexits code for a failure of the log. */
int server_exit_code(const struct walrus_error *error);

#endif
