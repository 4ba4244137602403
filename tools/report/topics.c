#include "tools/report/topics.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_inspect.h>

#include "service/parse/topic_config.h"

#define REPORTS_AT_ONCE 500u /* topics that a daemon is asked for in one request */

bool topic_is_in(const char *name, const char *name_space)
{
    size_t length = name_space != NULL ? strlen(name_space) : 0;

    return length == 0 || (strncmp(name, name_space, length) == 0 && (name[length] == '/' || name[length] == '\0'));
}

static int collect(const char *name, struct topic_names *names)
{
    if (!topic_is_in(name, names->name_space))
        return 0;

    if (names->count == names->capacity) {
        size_t capacity = names->capacity * 2 + 64;
        char **larger = realloc(names->names, capacity * sizeof(*larger));

        if (larger == NULL) {
            names->out_of_memory = true;
            return 1;
        }
        names->names = larger;
        names->capacity = capacity;
    }
    names->names[names->count] = strdup(name);
    if (names->names[names->count] == NULL) {
        names->out_of_memory = true;
        return 1;
    }
    names->count++;
    return 0;
}

static int collect_node(const struct walrus_node *node, void *context)
{
    return collect(node->name, context);
}

static int collect_name(enum walrus_name_kind kind, const char *name, void *context)
{
    struct topic_names *names = context;

    return kind == WALRUS_NAME_TOPIC && strncmp(name, names->beginning, strlen(names->beginning)) == 0
               ? collect(name, names)
               : 0;
}

static int compare(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

enum walrus_code topics_no_memory(struct walrus_error *error)
{
    *error = (struct walrus_error){.code = WALRUS_E_NO_MEMORY, .system_errno = ENOMEM};
    snprintf(error->message, sizeof(error->message), "out of memory");
    return error->code;
}

static enum walrus_code finish_names(struct topic_names *names, enum walrus_code code, struct walrus_error *error)
{
    if (code == WALRUS_OK && names->out_of_memory)
        code = topics_no_memory(error);
    if (code == WALRUS_OK && names->count > 0)
        qsort(names->names, names->count, sizeof(*names->names), compare);
    return code;
}

enum walrus_code topic_names_list(struct service *log, const char *name_space, struct topic_names *names,
                                  struct walrus_error *error)
{
    *names = (struct topic_names){.name_space = name_space};
    return finish_names(names, service_list_topics(log, collect_node, names, error), error);
}

enum walrus_code topic_names_read(const struct walrus_options *options, const char *beginning,
                                  struct topic_names *names, struct walrus_error *error)
{
    *names = (struct topic_names){.beginning = beginning};
    return finish_names(
        names, walrus_inspect_names(options->data_dir, options->instance_key, collect_name, names, error), error);
}

void topic_names_free(struct topic_names *names)
{
    for (size_t i = 0; i < names->count; i++)
        free(names->names[i]);
    free(names->names);
}

/* ---- with its groups --------------------------------------------------------------------------------------------- */

static int take_group(const struct service_cursor_report *cursor, void *context)
{
    struct topic_report *report = context;
    struct group_report *group;

    if (report->group_count == report->group_capacity) {
        size_t capacity = report->group_capacity * 2 + 1;
        struct group_report *grown = realloc(report->groups, capacity * sizeof(*grown));

        if (grown == NULL) {
            report->out_of_memory = true;
            return 1;
        }
        report->groups = grown;
        report->group_capacity = capacity;
    }
    group = &report->groups[report->group_count++];
    group->cursor = cursor->cursor;
    group->queue = cursor->queue;
    group->backlog = cursor->backlog;
    snprintf(group->name, sizeof(group->name), "%s", cursor->cursor.group);
    return 0;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct group_report *)a)->name, ((const struct group_report *)b)->name);
}

static enum walrus_code finish_report(struct topic_report *report, struct walrus_error *error)
{
    if (report->group_count > 0)
        qsort(report->groups, report->group_count, sizeof(*report->groups), by_name);
    return report->out_of_memory ? topics_no_memory(error) : WALRUS_OK;
}

/* ---- of many ----------------------------------------------------------------------------------------------------- */

struct portion {
    struct {
        const char *name;
        struct topic_report report;
    } items[REPORTS_AT_ONCE];
    size_t count;
};

static void take_topic(const char *name, const struct walrus_topic_info *info, void *context)
{
    struct portion *portion = context;

    portion->items[portion->count].name = name;
    portion->items[portion->count++].report = (struct topic_report){.info = *info};
}

static int take_cursor(const struct service_cursor_report *cursor, void *context)
{
    struct portion *portion = context;

    return take_group(cursor, &portion->items[portion->count - 1].report);
}

enum walrus_code topic_reports_visit(struct service *log, const struct topic_names *names, topic_visitor *visit,
                                     void *context, struct walrus_error *error)
{
    struct portion *portion = malloc(sizeof(*portion));
    const struct service_report_reader reader = {.topic = take_topic, .report = take_cursor, .context = portion};
    enum walrus_code code = portion != NULL ? WALRUS_OK : topics_no_memory(error);
    bool log_is_default = topic_config_log_is_default(log);
    bool ended = false;

    for (size_t i = 0; code == WALRUS_OK && !ended && i < names->count; i += REPORTS_AT_ONCE) {
        size_t count = names->count - i < REPORTS_AT_ONCE ? names->count - i : REPORTS_AT_ONCE;

        portion->count = 0;
        code = service_topic_reports(log, names->names + i, count, &reader, error);
        for (size_t j = 0; j < portion->count; j++) {
            struct topic_report *report = &portion->items[j].report;

            topic_config_name_default(&report->info, log_is_default);
            if (code == WALRUS_OK && !ended)
                code = finish_report(report, error);
            if (code == WALRUS_OK && !ended)
                ended = visit(portion->items[j].name, report, context) != 0;
            topic_report_free(report);
        }
    }
    free(portion);
    return code;
}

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

/* ---- of one ------------------------------------------------------------------------------------------------------ */

enum walrus_code topic_report_read(struct service *log, const char *name, struct topic_report *report,
                                   struct walrus_error *error)
{
    struct service_topic *topic;
    enum walrus_code code;

    memset(report, 0, sizeof(*report));
    code = service_topic_open(log, name, 0, NULL, &topic, error);
    if (code != WALRUS_OK)
        return code;
    code = service_topic_info(topic, &report->info, error);
    topic_config_name_default(&report->info, topic_config_log_is_default(log));
    if (code == WALRUS_OK)
        code = service_topic_cursor_reports(topic, take_group, report, error);
    if (code == WALRUS_OK)
        code = finish_report(report, error);
    service_topic_close(topic);
    return code;
}

int topic_report_by_name(const struct cli *cli, struct service *log, const char *name, struct topic_report *report)
{
    struct walrus_error error = {0};

    memset(report, 0, sizeof(*report));
    if (cli_check_topic_name(cli, name) != CLI_OK)
        return CLI_USAGE;
    return topic_report_read(log, name, report, &error) == WALRUS_OK ? CLI_OK : cli_fail(cli, &error, NULL);
}

void topic_report_free(struct topic_report *report)
{
    free(report->groups);
    report->groups = NULL;
}

const struct group_report *topic_report_last(const struct topic_report *report)
{
    const struct group_report *last = NULL;

    for (size_t i = 0; i < report->group_count; i++) {
        if (last == NULL || report->groups[i].cursor.lag_entries > last->cursor.lag_entries)
            last = &report->groups[i];
    }
    return last;
}

json_t *topic_report_json(const char *name, const struct topic_report *report)
{
    const struct walrus_topic_info *info = &report->info;
    const struct group_report *last = topic_report_last(report);
    json_t *groups = json_array();
    json_t *last_error = json_null();
    json_t *object;
    json_t *rest;
    struct figures figures;

    for (size_t i = 0; i < report->group_count; i++) {
        struct service_cursor_report cursor = {
            .cursor = report->groups[i].cursor, .queue = report->groups[i].queue, .backlog = report->groups[i].backlog};

        figures_from_cursor(&figures, &cursor);
        json_array_append_new(
            groups, json_with_figures(json_pack("{s:o}", "group", json_name(report->groups[i].name)), &figures));
    }
    if (info->last_error != WALRUS_OK)
        last_error =
            json_pack("{s:s, s:i, s:o, s:o}", "code", walrus_code_name(info->last_error), "errno", info->last_errno,
                      "time_ns", json_u64(info->last_error_ns), "message", json_name(info->last_error_message));
    figures_from_topic(&figures, info);
    object = json_with_figures(json_pack("{s:o}", "topic", json_name(name)), &figures);
    rest = json_pack("{s:o, s:o, s:o}", "last_error", last_error, "lag",
                     last != NULL ? json_u64(last->cursor.lag_entries) : json_null(), "groups", groups);
    if (json_object_update_new(object, rest) == 0)
        return object;
    json_decref(object);
    return NULL;
}
