/* text_server.h - serves the client port: the text protocol, and remote clients through the gateway. */
#ifndef WALRUS_TCP_TEXT_SERVER_H
#define WALRUS_TCP_TEXT_SERVER_H

#include "network/remote/gateway/gateway.h"
#include "service/net/link.h"
#include "network/tcp/text_protocol.h"

struct text_server;

/* What the pointers refer to must outlive the server. */
struct text_server_config {
    int fd;
    int twin_fd; /* see listener.h */
    struct service *service;
    const struct link_key *key; /* NULL: no TLS */
    bool admits_plain;          /* with a key: a client may do without TLS */
    bool explains_refusal;      /* otherwise it is told so, and not just disconnected */
    bool checks_local_users;    /* a client without TLS is admitted by its user (local_user.h) */
    struct gateway *gateway;    /* with a key; NULL: no credentials */
    struct text_reports reports;
    unsigned connections_max;
    uint64_t request_timeout_ms; /* to receive the rest of a request, and to send replies */
    uint64_t idle_timeout_ms;    /* between requests; 0: no limit */
};

enum walrus_code text_server_start(const struct text_server_config *config, struct text_server **server,
                                   struct walrus_error *error);

/* Closes all connections. NULL is allowed. */
void text_server_stop(struct text_server *server);

#endif
