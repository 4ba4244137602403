/*
 * evidence.h - tells after a crash whether a change was applied. A single server describes the change before it applies
 * it, and looks for its traces in the log if the journal has no result.
 */
#ifndef WALRUS_GATEWAY_EVIDENCE_H
#define WALRUS_GATEWAY_EVIDENCE_H

#include "service/core/backend.h"

/* Appends the description, or nothing for a change whose repeat does no harm. An append needs a unique stamp. */
void evidence_describe(struct service *service, const struct mutation *change, struct buffer *to);

/* False if the change was not applied. Otherwise sets the code and fills the body of its reply. */
bool evidence_find(struct service *service, struct wire_reader description, enum walrus_code *code,
                   struct buffer *reply);

#endif
