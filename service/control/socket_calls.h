/* socket_calls.h - one call and its reply at a time over the control socket of a daemon. */
#ifndef WALRUS_SERVICE_CLIENT_CONNECTION_H
#define WALRUS_SERVICE_CLIENT_CONNECTION_H

#include <sys/types.h>

#include "service/control/control_message.h"

struct connection {
    int fd;
    char *directory;   /* of the log */
    uint64_t call_end; /* the daemon knows the calls below this one */
    _Atomic bool broken;
    bool by_parts;            /* each part of a reply is received by itself */
    struct buffer request;    /* of the current call, without its payloads */
    struct buffer body;       /* of the last reply; the caller may take it over */
    struct wire_reader reply; /* points into `body` */
    /* If set, it replaces the socket: sends `request` and the payloads, fills `body` and `reply_header`, and returns 0
     * or an errno. */
    int (*exchange)(struct connection *connection, const struct walrus_slice *payloads, size_t payload_count,
                    struct control_header *reply_header);
};

/* Connects to the daemon that serves the log in data_dir[/key]. WALRUS_E_NOT_FOUND if there is none. */
enum walrus_code connection_open(const struct walrus_options *options, struct connection **connection,
                                 struct walrus_error *error);
void connection_close(struct connection *connection);

/* The process that serves the log in the directory; 0 if none does, or it cannot be asked. */
pid_t connection_find_daemon(const char *directory);

/* Where the fields of the next call go. */
struct buffer *connection_begin(struct connection *connection);

/*
 * Sends the fields and the payloads, and waits for the reply. Returns the failure that the daemon reports, if any.
 * WALRUS_E_VERSION, with nothing sent, for the call 0 or one that the daemon is too old for.
 */
enum walrus_code connection_call(struct connection *connection, uint32_t call, const struct walrus_slice *payloads,
                                 size_t payload_count, struct walrus_error *error);

/* Receives a reply, or with `by_parts` its next part. Returns 0 or an errno. */
int connection_receive(struct connection *connection, struct control_header *header);

/* Marks the connection as broken, and reports the errno. */
enum walrus_code connection_break(struct connection *connection, int status, struct walrus_error *error);

#endif
