/*
 * status_watch.h - keeps a recent status_report while somebody looks at the status page.
 *
 * A report can take seconds, with many topics or a shard that is down. So a thread of its own reads it, and the HTTP
 * server, which also answers /healthz, never waits long. All viewers share the reports.
 */
#ifndef WALRUSFS_STATUS_WATCH_H
#define WALRUSFS_STATUS_WATCH_H

#include "fs/status/status_report.h"

struct status_watch;

/* NULL after a failure. */
struct status_watch *status_watch_start(struct service *log);

/* NULL is allowed. */
void status_watch_stop(struct status_watch *watch);

/* status_report_json() of the last report, or JSON's null while the first is not ready. It asks for the next one. */
json_t *status_watch_json(struct status_watch *watch, const struct status_query *query);

#endif
