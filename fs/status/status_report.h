/*
 * status_report.h - what the status page shows of all topics and queues, at one moment.
 *
 * The port has no authentication, so the report has names and numbers, but no text that a job or a worker has written.
 * Of a job's progress, it has only the percentage.
 */
#ifndef WALRUSFS_STATUS_REPORT_H
#define WALRUSFS_STATUS_REPORT_H

#include <stdatomic.h>

#include "service/report/json_value.h"

struct status_report;

/* Reads the whole log, and may wait for other nodes. It ends early once `*is_stopping`. NULL without memory. */
struct status_report *status_report_read(struct service *log, const atomic_bool *is_stopping);

/* NULL is allowed. */
void status_report_free(struct status_report *report);

struct status_query {
    const char *wanted;     /* a part of a name, in any case of ASCII */
    const char *other_case; /* each character of `wanted` in its other case, or ""; the daemon has no locale for that */
    bool wants_all_notes;
    const char *program; /* with which each command begins */
};

/*
 * An object with the totals, what needs attention, and the most important topics and queues with a wanted name. Its
 * size has a limit for any number of topics. NULL without memory.
 */
json_t *status_report_json(const struct status_report *report, const struct status_query *query);

#endif
