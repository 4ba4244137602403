/*
 * job_rules.h - the group's queue settings as they apply to one open file. The daemon moves entries to the dead-letter
 * topic on behalf of the user who opened the file, so it does that only if this user may write the topic.
 */
#ifndef WALRUSFS_JOB_RULES_H
#define WALRUSFS_JOB_RULES_H

#include "fs/state/access.h"
#include "service/consumer/consumer.h"

/* Whether `caller` may append to the topic `name` or, if it is missing, create it. May wait. */
enum walrus_code job_rules_check_append(struct service *service, const struct caller *caller, const char *name,
                                        bool *allowed, struct walrus_error *error);

/* Reads the settings of `group` (NULL: the default group) for `caller`, who consumes `topic`. May wait. */
enum walrus_code job_rules_read(struct service *service, const char *group, const char *topic,
                                const struct caller *caller, struct consumer_rules *rules, struct walrus_error *error);

#endif
