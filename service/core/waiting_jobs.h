/* waiting_jobs.h - the statistics of a report that need a look at the entries. Each is 0 after a failure. */
#ifndef WALRUS_SERVICE_WAITING_JOBS_H
#define WALRUS_SERVICE_WAITING_JOBS_H

#include "service/core/service.h"

/* The dead letters in the topic that nobody is working on, and that wait for a redrive or a cancel. */
uint64_t waiting_letters(struct walrus_topic *topic, const struct walrus_topic_info *info);

/* Only retention=consumed, on the topic or its directory, tells a queue without a cursor from a log. */
bool waiting_for_first_worker(struct walrus_topic *topic, const struct walrus_topic_info *info);

/* Sets `ready_ns` and `has_letters`, and counts as delayed the jobs for later that no worker has reached. */
void waiting_complete_report(struct walrus_topic *topic, struct service_cursor_report *report);

#endif
