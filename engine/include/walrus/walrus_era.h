/*
 * walrus_era.h - seeks by time among entries whose times do not fall. A topic begins a new *era* when its clock is set
 * back by more than a minute, so most topics have only one.
 */
#ifndef WALRUS_ERA_H
#define WALRUS_ERA_H

#include <walrus/walrus.h>

/* This header is not installed; see walrus_daemon.h. */
#pragma GCC visibility push(hidden)

/*
 * As walrus_seek_time(), but within the era of the entry `sequence`. If no entry there is so late, as for UINT64_MAX,
 * it moves to the era's end. A freed entry counts as one of the first era that has entries, and the end as one of the
 * last era.
 */
enum walrus_code walrus_seek_in_era(struct walrus_topic *topic, uint64_t sequence, uint64_t time_ns,
                                    struct walrus_position *position, struct walrus_error *error);

#pragma GCC visibility pop

#endif
