/*
 * metrics_http.h - serves /metrics, /healthz and the status page for -o metrics=HOST:PORT, on one thread of
 * libmicrohttpd.
 */
#ifndef WALRUSFS_METRICS_HTTP_H
#define WALRUSFS_METRICS_HTTP_H

#include <stdbool.h>

#include "fs/daemon/metrics_pages.h"
#include "fs/daemon/server.h"

struct fs;
struct MHD_Daemon;
struct status_watch;

struct metrics_http {
    int fd;                  /* the listening socket, or -1; it stays open across a restart */
    bool checks_local_users; /* the status page admits a client by its user (local_user.h) */
    struct MHD_Daemon *http;
    struct server *server;
    struct fs *fs;
    struct metrics_pages pages;
    struct status_watch *status; /* NULL until somebody looks at the page */
};

/*
 * Before the sandbox: listens on `address`, unless that is NULL. metrics->fd is -1 or an inherited socket. Returns 0,
 * or reports and returns an exit code.
 */
int metrics_http_prepare(struct metrics_http *metrics, const char *address);

/* Starts serving if there is a socket. `fs` is NULL without a mount. False after a reported failure. */
bool metrics_http_start(struct metrics_http *metrics, struct server *server, struct fs *fs);

/* Closes the connections. New clients wait until the next start. */
void metrics_http_stop(struct metrics_http *metrics);

void metrics_http_finish(struct metrics_http *metrics);

#endif
