/* port_config.h - the settings of a Kafka port. */
#ifndef WALRUS_KAFKA_PORT_CONFIG_H
#define WALRUS_KAFKA_PORT_CONFIG_H

#include <stdatomic.h>

#include "network/remote/gateway/gateway.h"
#include "network/kafka/wire/request.h"

/* What the pointers refer to must outlive the port. */
struct kafka_port_config {
    struct kafka_site site;
    int fd;                             /* a listening socket, which stays the caller's; -1: none */
    int twin_fd;                        /* see listener.h */
    uint64_t cluster_id;                /* the same on all nodes, and after a restart */
    const struct link_key *certificate; /* NULL: no TLS */
    const struct link_key *cluster_key; /* NULL: no logins */
    struct gateway *gateway;            /* with a cluster key: knows the revoked credentials */
    bool requires_login;
    bool checks_local_users;      /* a client without a login is admitted by its user (local_user.h) */
    const atomic_bool *read_only; /* clients then have only the right to read */
    unsigned connections_max;
    uint64_t idle_timeout_ms; /* 0: never */
    uint64_t request_timeout_ms;
};

#endif
