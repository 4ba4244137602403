/* last_consumers.h - the last O_NONBLOCK consumer of each topic and group, in memory. Thread-safe. */
#ifndef WALRUS_SERVICE_LAST_CONSUMERS_H
#define WALRUS_SERVICE_LAST_CONSUMERS_H

#include "service/core/service.h"

/* NULL without memory. */
struct last_consumers *last_consumers_create(void);

/* NULL is allowed. */
void last_consumers_destroy(struct last_consumers *table);

/* Keeps the lowest first_sequence until the group's note is forgotten. Does nothing without memory. */
void last_consumers_set(struct last_consumers *table, uint64_t topic_id, const char *group,
                        const struct service_last_consumer *consumer);

/* All zero if none is known. */
struct service_last_consumer last_consumers_get(struct last_consumers *table, uint64_t topic_id, const char *group);

/* `topic_id` 0: on every topic. `group` NULL: of every group. */
void last_consumers_forget(struct last_consumers *table, uint64_t topic_id, const char *group);

#endif
