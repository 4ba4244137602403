/* results.h - applies a change by any means, and gives its results as the bytes of a reply. */
#ifndef WALRUS_PROTOCOL_RESULTS_H
#define WALRUS_PROTOCOL_RESULTS_H

#include "service/request/execute.h"

/* Fills `reply` on success. A new topic's result is its id, and a new cursor's is its holder number. */
enum walrus_code results_of_change(const struct mutation *change, change_applier *apply, void *context,
                                   struct buffer *reply, struct walrus_error *error);

#endif
