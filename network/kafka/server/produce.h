/* produce.h - Produce and InitProducerId. */
#ifndef WALRUS_KAFKA_PRODUCE_H
#define WALRUS_KAFKA_PRODUCE_H

#include "network/kafka/server/client.h"

/* Starts the appends. The reply in client->out is final only after kafka_produce_complete(). */
kafka_handler kafka_produce;

/* Completes all appends that the connection has started, and writes their outcomes into the replies. */
void kafka_produce_complete(struct kafka_client *client);

kafka_handler kafka_init_producer_id;

#endif
