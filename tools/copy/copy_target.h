/* copy_target.h - finds or creates the topic to which a route copies, and keeps it as private as the source. */
#ifndef WALRUS_TOOLS_COPY_TARGET_H
#define WALRUS_TOOLS_COPY_TARGET_H

#include "tools/copy/copier.h"

/* Returns `name`, which is no valid name if it would be too long. */
const char *copy_target_name(const struct copier *copier, const char *source_name, char name[WALRUS_NAME_MAX + 2]);

/*
 * Makes route->to the topic that has the target's name, and reads its place if that is another handle than before.
 * Needs route->from. WALRUS_E_EXISTS if the topic has entries from somewhere else.
 */
enum walrus_code copy_target_open(struct route *route, struct walrus_error *error);

/* Takes from the open target the permissions that the source has lost, and updates route->place.mode. */
enum walrus_code copy_target_protect(struct route *route, struct walrus_error *error);

#endif
