/* waiting_jobs.h - the statistics of a report that need a look at the entries. Each is 0 after a failure. */
#ifndef WALRUS_SERVICE_WAITING_JOBS_H
#define WALRUS_SERVICE_WAITING_JOBS_H

#include "service/core/service.h"

/* The dead letters in the topic that nobody is working on, and that wait for a redrive or a cancel. */
uint64_t waiting_letters(struct walrus_topic *topic, const struct walrus_topic_info *info);

/* For service_cursor_report.ready_ns, from the report's cursor and backlog. */
uint64_t waiting_ready_ns(struct walrus_topic *topic, const struct service_cursor_report *report);

#endif
