/* letter_target.h - refuses a dead-letter topic that can take no letters, before it becomes a group's setting. */
#ifndef WALRUS_TOOLS_LETTER_TARGET_H
#define WALRUS_TOOLS_LETTER_TARGET_H

#include "service/core/service.h"

/*
 * WALRUS_E_INVALID if `name` is no topic and cannot become one. WALRUS_E_NOT_FOUND if it is a partition that its topic
 * must first gain. `previous` is the group's present setting, or "". A name that cannot be looked up is accepted.
 * Replicas do not make this check, because those of released versions accept every valid name, and all must get the
 * same result.
 */
enum walrus_code letter_target_check(struct service *log, const char *name, const char *previous,
                                     struct walrus_error *error);

/* True if a group has `name` as its dead-letter topic. False also if the log cannot say. */
bool letter_target_is_named(struct service *log, const char *name);

#endif
