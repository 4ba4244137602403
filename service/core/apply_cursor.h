/* apply_cursor.h - the part of mutation_apply() for consumers. */
#ifndef WALRUS_SERVICE_APPLY_CURSOR_H
#define WALRUS_SERVICE_APPLY_CURSOR_H

#include "service/core/backend.h"

/*
 * Executes a mutation on an open cursor handle. `*affected` is the number of entries that it moved to a dead-letter
 * topic or reported as missed, also on failure.
 */
enum walrus_code apply_to_cursor(struct service *service, const struct mutation *mutation, uint64_t *affected);

/* Tells the listeners what such a mutation did to those entries. */
void tell_affected(struct service *service, const struct mutation *mutation, uint64_t affected);

/* Executes MUTATION_EXPIRE, and tells the listeners of its dead letters. */
enum walrus_code apply_expire(struct service *service, const struct mutation *mutation);

/* Executes MUTATION_GROUP_SET_QUEUE. */
enum walrus_code apply_group_queue(struct walrus_log *log, const struct mutation *mutation);

#endif
