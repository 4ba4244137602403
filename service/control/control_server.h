/*
 * control_server.h - the control socket: a Unix socket in the directory of the log, through which the command line
 * works while this process holds the log. docs/internals/control-socket.md has the messages.
 *
 * Each client has a thread of its own, so a request that waits for the disk delays neither the mount nor other
 * clients. Only the directory's owner, the user of this process and root are let in.
 */
#ifndef WALRUSFS_CONTROL_SERVER_H
#define WALRUSFS_CONTROL_SERVER_H

#include "service/control/control_state.h"

/*
 * At once. A client and its watch need three descriptors and the log needs its share, so it is at most a fifth of the
 * process's limit.
 */
#define CONTROL_CLIENTS_MAX 8192u

struct handover;

/*
 * Makes the socket in `directory` and serves `service` until control_server_stop(); with `read_only` only what changes
 * nothing, and WALRUS_E_READ_ONLY for all else. A socket that a process left there is replaced:
 * the caller holds the log, so nobody else serves it. 0, or an errno with nothing left behind.
 */
int control_server_start(struct control_server *server, struct service *service, const char *directory, bool read_only);

/* Has the thread of each new client call `wait` first, in every server of this process. Any thread. */
void control_server_delay_clients(void (*wait)(void));

/* Removes the socket, ends all clients, and returns when none of their calls runs any more. Nothing if it did not
 * start.
 */
void control_server_stop(struct control_server *server);

/*
 * As control_server_stop(), for a restart: keeps the socket, and saves it and every client's session in `state`. A
 * client that is still in the middle of a request after two seconds loses its connection. Handlers of named requests
 * must return without waiting for this call.
 */
void control_server_hand_over(struct control_server *server, struct handover *state);

/*
 * As control_server_start(), and goes on with the socket and the sessions in `state`, if it has any. Call it before
 * other consumers run, so that clients get back the entries that they held.
 */
int control_server_take_over(struct control_server *server, struct service *service, const char *directory, bool read_only, const struct handover *state);

#endif
