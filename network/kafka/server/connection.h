/* connection.h - the loop of a Kafka connection. */
#ifndef WALRUS_KAFKA_CONNECTION_H
#define WALRUS_KAFKA_CONNECTION_H

#include "network/kafka/server/client.h"

/* Returns when the connection has ended. The socket stays the caller's. */
void kafka_connection_serve(struct kafka_shared *shared, int fd);

#endif
