/* logged_times.h - the search of walrus_logged.h for every back end. */
#ifndef WALRUS_SERVICE_LOGGED_TIMES_H
#define WALRUS_SERVICE_LOGGED_TIMES_H

#include <walrus/walrus_logged.h>

#include "service/base/buffer.h"
#include "service/core/service.h"

/* Replaces `pieces` by a struct walrus_piece for each piece before the sequence `to`. None is empty. */
enum walrus_code service_find_logged(struct service_topic *topic, struct walrus_logged_search search, uint64_t to,
                                     struct buffer *pieces, struct walrus_error *error);

/*
 * Finds the place that a user means by a time: before every entry that was logged then or later. Unless the topic has
 * logged times, this is service_seek_time(). `info` is the topic's.
 */
enum walrus_code service_seek_logged(struct service_topic *topic, const struct walrus_topic_info *info,
                                     uint64_t time_ns, uint64_t *sequence, struct walrus_error *error);

#endif
