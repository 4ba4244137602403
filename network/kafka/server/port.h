/* port.h - serves Kafka's protocol on a listening socket. docs/internals/kafka.md explains the design. */
#ifndef WALRUS_KAFKA_PORT_H
#define WALRUS_KAFKA_PORT_H

#include "network/kafka/server/port_config.h"

struct kafka_port;

enum walrus_code kafka_port_start(const struct kafka_port_config *config, struct kafka_port **port,
                                  struct walrus_error *error);

/* Answers the requests in progress, ends all connections and frees the port. NULL is allowed. */
void kafka_port_stop(struct kafka_port *port);

/* Serves one connected socket on the calling thread, until the connection ends. The socket stays the caller's. */
void kafka_port_serve(struct kafka_port *port, int fd);

unsigned kafka_port_connections(struct kafka_port *port);

#endif
