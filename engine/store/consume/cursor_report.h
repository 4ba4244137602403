/* cursor_report.h - positions, lag and work queue statistics of cursors. */
#ifndef WALRUS_STORE_CURSOR_REPORT_H
#define WALRUS_STORE_CURSOR_REPORT_H

#include <walrus/walrus_jobs.h>

typedef int cursor_visit(const struct walrus_cursor_info *cursor, const struct walrus_queue_info *queue, void *context);

/* walrus_cursor_list_queues(), _find(), _backlog() and _schedule(), arguments checked. */
enum walrus_code cursors_list(struct walrus_topic *topic, cursor_visit *visit, void *context,
                              struct walrus_error *error);
enum walrus_code cursors_describe(struct walrus_topic *topic, const char *group, struct walrus_cursor_info *info,
                                  struct walrus_queue_info *queue, struct walrus_error *error);
enum walrus_code cursors_backlog(struct walrus_topic *topic, const char *group, struct walrus_backlog_info *backlog,
                                 struct walrus_error *error);
enum walrus_code cursors_schedule(struct walrus_topic *topic, const char *group, struct walrus_schedule_info *schedule,
                                  struct walrus_error *error);

/* walrus_cursor_activity(), walrus_cursor_limits() and walrus_workers_list(), likewise. */
enum walrus_code cursors_activity(struct walrus_topic *topic, const char *group, struct walrus_activity_info *activity,
                                  struct walrus_error *error);
enum walrus_code cursors_limits(struct walrus_topic *topic, const char *group, struct walrus_limits_info *info,
                                struct walrus_error *error);
enum walrus_code cursors_workers(struct walrus_topic *topic, const char *group,
                                 int (*visit)(const struct walrus_worker *worker, void *context), void *context,
                                 struct walrus_error *error);

#endif
