/* cursor_report.h - positions, lag and work queue statistics of cursors. */
#ifndef WALRUS_STORE_CURSOR_REPORT_H
#define WALRUS_STORE_CURSOR_REPORT_H

#include <walrus/walrus_jobs.h>

typedef int cursor_visit(const struct walrus_cursor_info *cursor, void *context);

/* walrus_cursor_list(), walrus_cursor_find() and walrus_workers_list(), arguments checked. */
enum walrus_code cursors_list(struct walrus_topic *topic, cursor_visit *visit, void *context,
                              struct walrus_error *error);
enum walrus_code cursors_describe(struct walrus_topic *topic, const char *name, struct walrus_cursor_info *info,
                                  const struct walrus_cursor_parts *parts, struct walrus_error *error);
enum walrus_code cursors_workers(struct walrus_topic *topic, const char *group,
                                 int (*visit)(const struct walrus_worker *worker, void *context), void *context,
                                 struct walrus_error *error);

/* Whether some group has entries left. It does no I/O, and the caller may hold the names lock. */
bool cursors_have_lag(struct walrus_topic *topic);

#endif
