/*
 * refusals.h - the topics for which this daemon refuses appends, because of the disk, a quota or the limit of ids.
 *
 * Most loggers ignore a failed write, so the daemon reports when refusals begin and end. The table belongs to the
 * process, because a refusal can come from any of its shards or from the router. Thread-safe.
 */
#ifndef WALRUS_SERVICE_REFUSALS_H
#define WALRUS_SERVICE_REFUSALS_H

#include "service/core/backend.h"

/* Until this call nothing is noted. Tests replace monotonic_ms(). */
void refusals_watch(uint64_t (*clock_ms)(void));

/* Notes the outcome of a mutation, if that is an append. `error` may be NULL. */
void refusals_note(const struct mutation *mutation, enum walrus_code code, const struct walrus_error *error);

/* The errno with which the topic's appends are being refused, or 0. */
int refusals_errno(uint64_t topic_id);

/*
 * The error that an append of one entry would meet now, if that is certain: the topic is deleted or refuses appends, or
 * a local log has no room. `flags` is 0 or WALRUS_NONBLOCK.
 */
[[nodiscard]] enum walrus_code refusals_foresee(struct service_topic *topic, uint64_t bytes, unsigned flags,
                                                struct walrus_error *error);

#endif
