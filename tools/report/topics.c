#include "tools/report/topics.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "service/base/escape.h"
#include "service/base/shell_word.h"
#include "tools/cli/location.h"

int topics_for_each(const struct cli *cli, struct service *log, const char *name_space, topic_visitor *visit,
                    void *context)
{
    struct topic_names names;
    struct walrus_error error = {0};
    enum walrus_code code = topic_names_list(log, name_space, &names, &error);

    if (code == WALRUS_OK)
        code = topic_reports_visit(log, &names, visit, context, &error);
    topic_names_free(&names);
    return code == WALRUS_OK ? CLI_OK : cli_fail(cli, &error, NULL);
}

int topic_report_by_name(const struct cli *cli, struct service *log, const char *name, struct topic_report *report)
{
    struct walrus_error error = {0};

    memset(report, 0, sizeof(*report));
    if (cli_check_topic_name(cli, name) != CLI_OK)
        return CLI_USAGE;
    return topic_report_read(log, name, report, &error) == WALRUS_OK ? CLI_OK : cli_fail(cli, &error, NULL);
}

const char *queue_workers_text(const struct walrus_activity_info *activity, char text[QUEUE_WORKERS_TEXT_MAX])
{
    if (activity->has_kafka_members)
        (void)snprintf(text, QUEUE_WORKERS_TEXT_MAX, "Kafka");
    else
        (void)snprintf(text, QUEUE_WORKERS_TEXT_MAX, "%" PRIu32 "/%" PRIu32, activity->busy_workers, activity->workers);
    return text;
}

void queue_worker_describe(struct buffer *text, const struct service_worker_report *report)
{
    char time[NUMBER_TEXT_MAX];

    if (report->worker.pid != 0) {
        buffer_printf(text, "pid %" PRIu32 " on ", report->worker.pid);
        escape_add(text, report->worker.machine, strlen(report->worker.machine));
    } else {
        buffer_printf(text, "a reader");
    }
    buffer_printf(text, ": %s", report->is_busy ? "busy" : "idle");
    if (report->held_entries > 0)
        buffer_printf(text, " with job %" PRIu64, report->first_held);
    if (report->held_entries > 1)
        buffer_printf(text, " and %" PRIu64 " more", report->held_entries - 1);
    if (report->held_entries > 0 && report->held_ns > 0)
        buffer_printf(text, " for %s", duration_text(report->held_ns, time));
}

int topics_fail_group(const struct cli *cli, struct service *log, const char *word, const struct walrus_error *error)
{
    struct topic_report report = {0};
    struct walrus_error ignored;
    struct location found;
    char below[PATH_MAX];
    char example[PATH_MAX] = "";
    char hint[4 * PATH_MAX];
    bool is_path = strchr(word, '/') != NULL && location_find(word, &found, below, &ignored) == WALRUS_OK;
    bool is_topic = !cli->command->creates && (error->code == WALRUS_E_NOT_FOUND || strchr(word, '/') != NULL) &&
                    topic_report_read(log, is_path ? below : word, &report, &ignored) == WALRUS_OK;

    /* A guess at the group must not advise to delete it. */
    if (strcmp(cli->command->name, "group rm") != 0)
        (void)snprintf(example, sizeof(example), ", as in `walrus %s %s`", cli->command->name,
                       SHELL_OPERAND(is_topic && report.group_count > 0 ? report.groups[0].name : "default"));
    (void)snprintf(hint, sizeof(hint),
                   "'%s' is a topic, but this command takes a group%s; `walrus topic info %s` lists the topic's groups",
                   word, example, SHELL_OPERAND(is_path ? below : word));
    topic_report_free(&report);
    return is_topic ? cli_fail(cli, error, hint) : cli_fail_group(cli, error);
}
