/* topics.h - the reports of topic_report.h for a command. Exit codes come with their reason printed. */
#ifndef WALRUS_TOOLS_TOPICS_H
#define WALRUS_TOOLS_TOPICS_H

#include "service/report/topic_report.h"
#include "tools/cli/output.h"

/* topic_reports_visit() for all topics, or those of a namespace. */
int topics_for_each(const struct cli *cli, struct service *log, const char *name_space, topic_visitor *visit,
                    void *context);

/* topic_report_read(). End the report with topic_report_free(), also after a failure. */
int topic_report_by_name(const struct cli *cli, struct service *log, const char *name, struct topic_report *report);

/* As cli_fail_group(). If the argument `word` names a topic instead of a group, the hint leads to its groups. */
int topics_fail_group(const struct cli *cli, struct service *log, const char *word, const struct walrus_error *error);

#define QUEUE_WORKERS_TEXT_MAX 24

/* The busy workers and all, as in "3/4". Returns `text`. */
const char *queue_workers_text(const struct walrus_activity_info *activity, char text[QUEUE_WORKERS_TEXT_MAX]);

/* Adds a line's text, such as "pid 4711 on web1: busy with job 7 for 3.0s". */
void queue_worker_describe(struct buffer *text, const struct service_worker_report *report);

#endif
