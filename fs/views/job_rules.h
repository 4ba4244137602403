/*
 * job_rules.h - the group's queue settings as they apply to one open file. The daemon moves entries to the dead-letter
 * topic on behalf of the user who opened the file, so it does that only if this user may write the topic.
 */
#ifndef WALRUSFS_JOB_RULES_H
#define WALRUSFS_JOB_RULES_H

#include <stdint.h>

#include "fs/state/access.h"
#include "service/core/service.h"

struct job_rules {
    struct walrus_queue_settings settings; /* for the service */
    uint32_t forbidden_limit; /* the group's max_deliveries, if it was removed from `settings` for lack of rights */
};

/* Reads the settings of `group` (NULL: the default group) for `caller`, who consumes `topic`. May wait. */
enum walrus_code job_rules_read(struct service *service, const char *group, const char *topic,
                                const struct caller *caller, struct job_rules *rules, struct walrus_error *error);

#endif
