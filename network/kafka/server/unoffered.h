/*
 * unoffered.h - replies to the calls that walrus does not offer.
 *
 * ApiVersions does not list these calls, so most clients refuse them by themselves. Others send them anyway, and could
 * report only a closed connection without a reply.
 */
#ifndef WALRUS_KAFKA_UNOFFERED_H
#define WALRUS_KAFKA_UNOFFERED_H

#include "network/kafka/wire/request.h"

struct kafka_refusal {
    enum kafka_error error; /* none: an empty list is the true answer */
    const char *message;
};

/* Those versions of a call that share a layout. */
struct kafka_unoffered {
    int key;
    struct kafka_api api;
    const struct kafka_refusal *refusal;
    const char *steps; /* see unoffered.c */
};

/* NULL if the call is offered, or if the layout of its reply is unknown. */
const struct kafka_unoffered *kafka_unoffered_find(int key, int version);

/* Works as a handler does. It reads only as much of the request as the reply repeats. */
void kafka_unoffered_answer(const struct kafka_unoffered *call, struct kafka_request *request);

#endif
