/*
 * intents.h - what a single server notes before it applies a change. If a crash leaves no result, the note tells
 * whether the change was applied.
 */
#ifndef WALRUS_GATEWAY_INTENTS_H
#define WALRUS_GATEWAY_INTENTS_H

#include <walrus/walrus_broker.h>

#include "service/core/backend.h"

/* Appends the intent of a change that creates or deletes a name, and nothing for other changes. */
void intent_put_name(struct service *service, const struct mutation *change, struct buffer *to);

/* The intent of an append is its start, and then the place that the engine announces for each topic. */
void intent_put_append(const struct mutation *change, uint64_t time_ns, struct buffer *to);
void intent_put_place(const struct walrus_append_place *place, struct buffer *to);

/* False if the change was not applied. Otherwise sets the code and fills the body of its reply. */
bool intent_settle(struct service *service, struct wire_reader intent, enum walrus_code *code, struct buffer *reply);

#endif
