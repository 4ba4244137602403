/* dispatch.h - reads a request's header, and has its handler answer. */
#ifndef WALRUS_KAFKA_DISPATCH_H
#define WALRUS_KAFKA_DISPATCH_H

#include "network/kafka/server/client.h"

/* Appends the reply's frame to client->out. For a request that cannot be answered, sets client->must_end instead. */
void kafka_dispatch(struct kafka_client *client, struct walrus_slice frame);

/* True until the client may do more than log in. */
bool kafka_awaits_login(const struct kafka_client *client);

#endif
