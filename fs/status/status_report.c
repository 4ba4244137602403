#include "fs/status/status_report.h"

#include <stdlib.h>
#include <string.h>

#include "service/base/array.h"
#include "service/base/clock.h"
#include "service/report/unused_groups.h"

#define ROWS_MAX 100U
#define ATTENTION_MAX 20U

/* Far smaller than its topic_report, because there can be 100,000. */
struct topic_row {
    const char *name;
    uint32_t partitions;
    uint32_t group_count;
    uint64_t appended; /* entries, since its creation */
    uint64_t entries;
    uint64_t disk_bytes;
    uint64_t lag;
    uint64_t appended_ns;
    struct topic_troubles troubles;
};

struct queue_row {
    const char *topic;
    uint64_t finished;     /* entries that the group is done with */
    struct buffer command; /* the arguments of the one that helps; empty unless it needs attention */
    bool has_letters;      /* its jobs are dead letters, for which the topic needs attention */
    struct group_report group;
};

struct status_report {
    uint64_t taken_ms; /* on the monotonic clock */
    bool has_left_out; /* some topics */
    bool has_space;
    struct walrus_log_info info;
    struct service_space space;
    struct topic_names names;
    struct topic_row *topics; /* the most important first */
    size_t topic_count;
    struct queue_row *queues; /* likewise */
    size_t queue_count;
    size_t queue_capacity;
    struct unused_groups unused;
    struct service *log;
    const atomic_bool *is_stopping;
};

/* ---- reading ---- */

static void advise_group(struct buffer *command, const char *group)
{
    buffer_printf(command, " group describe");
    advice_add_operand(command, group);
}

static int add_topic(const char *name, struct topic_report *topic, void *context)
{
    struct status_report *report = context;
    const struct walrus_topic_info *info = &topic->info;
    const struct group_report *last = topic_report_last(topic);

    if (*report->is_stopping || (topic->group_count > 0 && !ARRAY_RESERVE(&report->queues, &report->queue_capacity,
                                                                          report->queue_count + topic->group_count))) {
        report->has_left_out = true;
        return 1;
    }
    report->topics[report->topic_count++] = (struct topic_row){.name = name,
                                                               .partitions = topic->partitions,
                                                               .group_count = (uint32_t)topic->group_count,
                                                               .appended = info->next_sequence,
                                                               .entries = info->next_sequence - info->first_sequence,
                                                               .disk_bytes = info->block_bytes,
                                                               .lag = last != NULL ? last->cursor.lag_entries : 0,
                                                               .appended_ns = info->appended_ns,
                                                               .troubles = topic->troubles};
    for (size_t i = 0; i < topic->group_count; i++) {
        const struct group_report *group = &topic->groups[i];
        const uint64_t lag = group->cursor.lag_entries;
        struct queue_row *queue = &report->queues[report->queue_count++];
        struct service_cursor_report cursor = group_report_as_cursor(group);

        *queue = (struct queue_row){name, info->next_sequence > lag ? info->next_sequence - lag : 0, .group = *group};
        queue->has_letters = topic->troubles.letters > 0 && strcmp(group->name, "default") == 0;
        cursor.topic = name;
        if (group->cursor.damaged) {
            advise_group(&queue->command, group->name);
        } else {
            queue_advise(&queue->command, group->condition, &cursor, report->log);
        }
    }
    unused_groups_note(&report->unused, topic);
    return 0;
}

static int descending(uint64_t left, uint64_t right)
{
    return (left < right) - (left > right);
}

static int compare_topics(const void *a, const void *b)
{
    const struct topic_row *left = a;
    const struct topic_row *right = b;
    int order = descending(topic_troubles_worst(&right->troubles), topic_troubles_worst(&left->troubles));

    order = order != 0 ? order : descending(left->appended_ns, right->appended_ns);
    return order != 0 ? order : strcmp(left->name, right->name);
}

/* A queue that a worker has given up on comes before one that somebody has paused. */
static uint64_t urgency_of(const struct group_report *group)
{
    static const uint8_t ranks[QUEUE_CONDITION_COUNT] = {
        [QUEUE_WAITING] = 1, [QUEUE_WORKING] = 2,    [QUEUE_LIMITED] = 3, [QUEUE_PAUSED] = 4,
        [QUEUE_BEHIND] = 5,  [QUEUE_NO_WORKERS] = 6, [QUEUE_FAILING] = 7, [QUEUE_STUCK] = 8};

    return ranks[group->condition];
}

static int compare_queues(const void *a, const void *b)
{
    const struct queue_row *left = a;
    const struct queue_row *right = b;
    int order = descending(urgency_of(&left->group), urgency_of(&right->group));

    order = order != 0 ? order : descending(left->group.cursor.lag_entries, right->group.cursor.lag_entries);
    order = order != 0 ? order : strcmp(left->topic, right->topic);
    return order != 0 ? order : strcmp(left->group.name, right->group.name);
}

static bool is_partial(enum walrus_code code, const struct walrus_error *error)
{
    return code == WALRUS_E_IO && error->system_errno == SERVICE_INCOMPLETE;
}

struct status_report *status_report_read(struct service *log, const atomic_bool *is_stopping)
{
    struct status_report *report = calloc(1, sizeof *report);
    struct walrus_error error = {0};

    if (report == NULL) {
        return NULL;
    }
    report->log = log;
    report->is_stopping = is_stopping;
    report->has_space = service_log_info_with(log, &report->info, READ_NO_WAIT, &error) == WALRUS_OK &&
                        service_space_info_with(log, &report->space, READ_NO_WAIT, &error) == WALRUS_OK;
    enum walrus_code code = topic_names_list(log, NULL, &report->names, &error);
    report->has_left_out = code != WALRUS_OK;
    report->names.has_left_out = &report->has_left_out;
    report->topics = calloc(report->names.count + 1, sizeof *report->topics);
    if (report->topics == NULL) {
        status_report_free(report);
        return NULL;
    }
    unused_groups_begin(&report->unused, log);
    if ((code == WALRUS_OK || is_partial(code, &error)) &&
        topic_reports_visit(log, &report->names, add_topic, report, &error) != WALRUS_OK) {
        report->has_left_out = true;
    }
    unused_groups_end(&report->unused);
    qsort(report->topics, report->topic_count, sizeof *report->topics, compare_topics);
    if (report->queue_count > 0) {
        qsort(report->queues, report->queue_count, sizeof *report->queues, compare_queues);
    }
    report->taken_ms = monotonic_ms();
    return report;
}

void status_report_free(struct status_report *report)
{
    if (report != NULL) {
        for (size_t i = 0; i < report->queue_count; i++) {
            buffer_free(&report->queues[i].command);
        }
        unused_groups_free(&report->unused);
        topic_names_free(&report->names);
        free(report->topics);
        free(report->queues);
        free(report);
    }
}

/* ---- JSON ---- */

/* Frees the text. */
static json_t *json_of_buffer(struct buffer *text)
{
    buffer_append(text, "", 1);
    json_t *value = text->failed ? NULL : json_name(text->chars);
    buffer_free(text);
    return value;
}

static json_t *topic_json(const struct topic_row *topic)
{
    return json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "topic", json_name(topic->name), "partitions",
                     json_u64(topic->partitions), "groups", json_u64(topic->group_count), "appended",
                     json_u64(topic->appended), "entries", json_u64(topic->entries), "disk_bytes",
                     json_u64(topic->disk_bytes), "lag", json_u64(topic->lag));
}

static json_t *trouble_json(const struct topic_row *topic, enum topic_trouble trouble, const char *program)
{
    struct buffer reason = {0};
    struct buffer command = {0};

    topic_trouble_explain(&reason, trouble, &topic->troubles);
    buffer_printf(&command, "%s", program);
    topic_trouble_advise(&command, trouble, &topic->troubles, topic->name);
    return json_pack("{s:o, s:s, s:o, s:o}", "topic", json_name(topic->name), "trouble", topic_trouble_name(trouble),
                     "reason", json_of_buffer(&reason), "command", json_of_buffer(&command));
}

static json_t *queue_json(const struct queue_row *queue, const char *program)
{
    const struct group_report *group = &queue->group;
    const struct service_cursor_report cursor = group_report_as_cursor(group);
    struct buffer reason = {0};
    struct buffer command = {0};
    struct figures figures;

    queue_explain(&reason, group->condition, &cursor);
    buffer_printf(&command, "%s", queue->command.length > 0 ? program : "");
    buffer_append(&command, queue->command.bytes, queue->command.length);
    figures_from_queue(&figures, &cursor, group->condition);
    return json_with_figures(json_pack("{s:o, s:o, s:o, s:b, s:o, s:o}", "topic", json_name(queue->topic), "group",
                                       json_name(group->name), "finished", json_u64(queue->finished), "kafka",
                                       (int)group->activity.has_kafka_members, "reason", json_of_buffer(&reason),
                                       "command", json_of_buffer(&command)),
                             &figures);
}

/* The first rows of a list, and how many it has. */
struct list {
    json_t *rows;
    size_t most;
    uint64_t count;
};

static bool has_room(struct list *list)
{
    return ++list->count <= list->most;
}

static json_t *list_json(const struct list *list)
{
    return json_pack("{s:o, s:o}", "count", json_u64(list->count), "rows", list->rows);
}

static json_t *topics_json(const struct status_report *report, const char *wanted, const char *program)
{
    struct list found = {json_array(), ROWS_MAX};
    struct list troubled = {json_array(), ATTENTION_MAX};
    uint64_t appended = 0;

    for (const struct topic_row *topic = report->topics; topic < report->topics + report->topic_count; topic++) {
        appended += topic->appended;
        if (strcasestr(topic->name, wanted) != NULL && has_room(&found)) {
            json_array_append_new(found.rows, topic_json(topic));
        }
        for (enum topic_trouble trouble = 0; trouble < TROUBLE_COUNT; trouble++) {
            if (topic->troubles.has[trouble] && has_room(&troubled)) {
                json_array_append_new(troubled.rows, trouble_json(topic, trouble, program));
            }
        }
    }
    return json_pack("{s:o, s:o, s:o, s:o}", "count", json_u64(report->topic_count), "appended", json_u64(appended),
                     "found", list_json(&found), "attention", list_json(&troubled));
}

static bool needs_attention(const struct queue_row *queue)
{
    const enum queue_condition condition = queue->group.condition;

    return queue->group.cursor.damaged ||
           (queue_needs_attention(condition) && !(condition == QUEUE_NO_WORKERS && queue->has_letters));
}

static json_t *queues_json(const struct status_report *report, const char *wanted, const char *program)
{
    struct list found = {json_array(), ROWS_MAX};
    struct list troubled = {json_array(), ATTENTION_MAX};
    uint64_t finished = 0;
    uint64_t lag = 0;

    for (size_t i = 0; i < report->queue_count; i++) {
        const struct queue_row *queue = &report->queues[i];

        finished += queue->finished;
        lag += queue->group.cursor.lag_entries;
        if ((strcasestr(queue->topic, wanted) != NULL || strcasestr(queue->group.name, wanted) != NULL) &&
            has_room(&found)) {
            json_array_append_new(found.rows, queue_json(queue, program));
        }
        if (needs_attention(queue) && has_room(&troubled)) {
            json_array_append_new(troubled.rows, queue_json(queue, program));
        }
    }
    return json_pack("{s:o, s:o, s:o, s:o, s:o}", "count", json_u64(report->queue_count), "finished",
                     json_u64(finished), "lag", json_u64(lag), "found", list_json(&found), "attention",
                     list_json(&troubled));
}

/* A topic that is left out may have their cursor. */
static json_t *unused_groups_json(const struct status_report *report, const char *program)
{
    struct list unused = {json_array(), ATTENTION_MAX};

    for (size_t i = 0; !report->has_left_out && i < report->unused.count; i++) {
        const char *group = report->unused.items[i].name;
        struct buffer command = {0};

        if (has_room(&unused)) {
            buffer_printf(&command, "%s", program);
            advise_group(&command, group);
            json_array_append_new(
                unused.rows, json_pack("{s:o, s:o}", "group", json_name(group), "command", json_of_buffer(&command)));
        }
    }
    return list_json(&unused);
}

static json_t *disk_json(const struct status_report *report)
{
    if (!report->has_space) {
        return json_null();
    }
    return json_pack("{s:o, s:o, s:o}", "log_bytes", json_u64(report->info.block_bytes), "free_bytes",
                     json_u64(report->space.free_bytes), "size_bytes", json_u64(report->space.total_bytes));
}

json_t *status_report_json(const struct status_report *report, const char *wanted, const char *program)
{
    return json_pack("{s:o, s:o, s:b, s:o, s:o, s:o, s:o}", "taken_ms", json_u64(report->taken_ms), "age_ms",
                     json_u64(monotonic_ms() - report->taken_ms), "complete", (int)!report->has_left_out, "disk",
                     disk_json(report), "topics", topics_json(report, wanted, program), "queues",
                     queues_json(report, wanted, program), "unused_groups", unused_groups_json(report, program));
}
