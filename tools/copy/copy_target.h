/* copy_target.h - finds or creates the topic to which a route copies, and keeps it as private as the source. */
#ifndef WALRUS_TOOLS_COPY_TARGET_H
#define WALRUS_TOOLS_COPY_TARGET_H

#include "tools/copy/copier.h"

/* Returns `name`, which is no valid name if it would be too long. */
const char *copy_target_name(const struct copier *copier, const char *source_name, char name[WALRUS_NAME_MAX + 2]);

/* Those of a file or directory, which `fd` may have open, less the permissions that a directory above it takes. */
struct walrus_attributes copy_target_attributes_of(const char *source_path, int fd);

/*
 * Creates a topic of the target, and the directories above it. `settings` have the attributes of the source, and
 * `file_path` is null unless that is a plain log.
 */
enum walrus_code copy_target_create(const struct copier *copier, const char *name, const char *file_path,
                                    struct walrus_topic_settings *settings, struct service_topic **topic,
                                    struct walrus_error *error);

/*
 * Makes route->to the topic that has the target's name, and reads its place if that is another handle than before.
 * WALRUS_E_EXISTS if the topic has entries from somewhere else, and WALRUS_E_NOT_FOUND if there is none,
 * unless it `creates`.
 */
enum walrus_code copy_target_open(struct route *route, bool creates, struct walrus_error *error);

/* Stores a place, which the next entries follow. `has_logged_load` if those are ready and have logged times. */
[[nodiscard]] enum walrus_code copy_target_move(struct route *route, const char *text, bool has_logged_load,
                                                struct walrus_error *error);
[[nodiscard]] enum walrus_code copy_target_send(struct route *route, const struct copy_load *load,
                                                struct walrus_error *error);

/* Whether copy_target_protect() would take a permission away. */
bool copy_target_would_lose(const struct route *route);

/* Takes from the open target the permissions that the source has lost, and updates route->place.mode. */
enum walrus_code copy_target_protect(struct route *route, struct walrus_error *error);

#endif
