/* socket_backend.h - the back end of the service that reaches a daemon's log through its control socket. */
#ifndef WALRUS_SERVICE_SOCKET_BACKEND_H
#define WALRUS_SERVICE_SOCKET_BACKEND_H

#include "service/core/service.h"

/*
 * Connects to the daemon that serves the log, or else opens the log in this process. If somebody holds the log without
 * serving it, waits up to options->lock_wait_ms for either. `error` must not be NULL here.
 *
 * An operation that the daemon lacks fails with WALRUS_E_VERSION and leaves the connection usable.
 */
enum walrus_code service_open(const struct walrus_options *options, struct service **service,
                              struct walrus_error *error);

/* Only connects: WALRUS_E_NOT_FOUND if no daemon serves the log. */
enum walrus_code service_open_served(const struct walrus_options *options, struct service **service,
                                     struct walrus_error *error);

/* True if a daemon does the work. The log then runs with the daemon's options. */
bool service_is_remote(const struct service *service);

/* A descriptor on which poll() reports POLLRDHUP, POLLHUP or POLLERR once the daemon is gone; -1 for a local service.
 */
int service_connection_fd(const struct service *service);

/* True once the daemon has ended the connection. Only closing works then. */
bool service_is_cut_off(const struct service *service);

/* True if a call failed because the connection ended before the daemon had the request. It is safe to repeat. */
bool service_lost_request(const struct service *service, const struct walrus_error *error);

#endif
