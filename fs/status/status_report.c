#include "fs/status/status_report.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fs/status/status_queues.h"
#include "service/base/array.h"
#include "service/base/clock.h"
#include "service/base/escape.h"
#include "service/base/own_topic.h"
#include "service/core/budgets.h"
#include "service/core/copy.h"
#include "service/report/unused_groups.h"

#define ROWS_MAX 100U
#define NOTES_FIRST 20U /* of each kind */
#define NOTES_MAX 1000U
#define UNREAD_NAMED 3U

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
    bool is_queue;
    bool is_unread; /* it has entries and no group, so it may be meant for a group that has never had a worker */
    struct topic_troubles troubles;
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
    struct budget_list budgets;
    const atomic_bool *is_stopping;
};

/* ---- reading ---- */

/* Answers and the values of pipes are entries without a delimiter that no group is meant to read. */
static bool is_unread(const char *name, const struct topic_report *topic)
{
    const bool is_helper =
        is_own_topic(name) || (topic->info.settings.framing == WALRUS_FRAMING_WRITE && strstr(name, ".state") != NULL);

    return topic->group_count == 0 && topic->info.next_sequence > topic->info.first_sequence && !is_helper &&
           !topic->troubles.has[TROUBLE_DEAD_LETTERS] && !topic->troubles.is_rotation && topic->troubles.heard_ns == 0;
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
                                                               .is_queue = info->is_queue,
                                                               .is_unread = is_unread(name, topic),
                                                               .troubles = topic->troubles};
    for (size_t i = 0; i < topic->group_count; i++) {
        const struct group_report *group = &topic->groups[i];

        report->queues[report->queue_count++] = (struct queue_row){name, group_report_consumed(topic, group), *group};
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
    report->is_stopping = is_stopping;
    report->has_space = service_log_info_with(log, &report->info, READ_NO_WAIT, &error) == WALRUS_OK &&
                        service_space_info_with(log, &report->space, READ_NO_WAIT, &error) == WALRUS_OK;
    enum walrus_code code = topic_names_list(log, NULL, &report->names, &error);
    topic_names_add_unfinished(log, READ_NO_WAIT, &report->names);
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
    unused_groups_end(&report->unused, log);
    budgets_read(log, READ_NO_WAIT, &report->budgets);
    qsort(report->topics, report->topic_count, sizeof *report->topics, compare_topics);
    status_queues_complete(log, report->queues, report->queue_count);
    report->taken_ms = monotonic_ms();
    return report;
}

void status_report_free(struct status_report *report)
{
    if (report != NULL) {
        unused_groups_free(&report->unused);
        budgets_free(&report->budgets);
        topic_names_free(&report->names);
        free(report->topics);
        status_queues_free(report->queues, report->queue_count);
        free(report);
    }
}

/* ---- JSON ---- */

static json_t *topic_json(const struct topic_row *topic)
{
    return json_pack("{s:o, s:b, s:o, s:o, s:o, s:o, s:o, s:o}", "topic", json_name(topic->name), "is_queue",
                     (int)topic->is_queue, "partitions", json_u64(topic->partitions), "groups",
                     json_u64(topic->group_count), "appended", json_u64(topic->appended), "entries",
                     json_u64(topic->entries), "disk_bytes", json_u64(topic->disk_bytes), "lag", json_u64(topic->lag));
}

static json_t *trouble_json(const struct topic_row *topic, enum topic_trouble trouble, const char *program)
{
    struct buffer reason = {0};
    struct buffer command = {0};
    char source[WALRUS_NAME_MAX + 1];

    topic_trouble_explain(&reason, trouble, &topic->troubles);
    buffer_printf(&command, "%s", program);
    topic_trouble_advise(&command, trouble, &topic->troubles, topic->name);
    return json_pack("{s:o, s:o, s:s, s:o, s:o}", "topic", json_name(topic->name), "source",
                     trouble == TROUBLE_SILENT ? json_name(source_of_record(topic->name, source)) : json_null(),
                     "trouble", topic_trouble_name(trouble), "reason", json_of_buffer(&reason), "command",
                     json_of_buffer(&command));
}

/* ---- searching ---- */

static size_t character_length(const char *text)
{
    return *text != '\0' ? MAX(utf8_character_length(text, strnlen(text, 4)), 1) : 0;
}

/* Where the wanted text ends if it begins at `name`, or NULL. */
static const char *match_at(const char *name, const struct status_query *query)
{
    const char *other = query->other_case;

    for (const char *wanted = query->wanted; *wanted != '\0'; other += character_length(other)) {
        const size_t length = character_length(wanted);

        if (strncasecmp(name, wanted, length) != 0 &&
            (*other == '\0' || strncmp(name, other, character_length(other)) != 0)) {
            return NULL;
        }
        name += character_length(name);
        wanted += length;
    }
    return name;
}

enum match { MATCH_NONE, MATCH_PART, MATCH_LAST_COMPONENT, MATCH_WHOLE };

/* Whether the wanted text is a path that ends with the name, as mnt/orders does with orders. */
static bool is_path_of(const char *name, const struct status_query *query)
{
    const size_t length = strlen(name);
    const size_t wanted_length = strlen(query->wanted);

    return wanted_length > length && query->wanted[wanted_length - length - 1] == '/' &&
           strcmp(query->wanted + wanted_length - length, name) == 0;
}

static enum match match_of(const char *name, const struct status_query *query)
{
    enum match best = MATCH_NONE;

    if (query->wanted[0] == '\0') {
        return MATCH_PART;
    }
    for (const char *at = name; *at != '\0'; at += character_length(at)) {
        const char *end = match_at(at, query);

        if (end != NULL && *end == '\0' && (at == name || at[-1] == '/')) {
            return at == name ? MATCH_WHOLE : MATCH_LAST_COMPONENT;
        }
        best = end != NULL ? MATCH_PART : best;
    }
    return is_path_of(name, query) ? MATCH_LAST_COMPONENT : best;
}

/* ---- lists ---- */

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

static struct list list_of_notes(const struct status_query *query)
{
    return (struct list){json_array(), query->wants_all_notes ? NOTES_MAX : NOTES_FIRST};
}

/* The rows of a search, by how well they match. Each list has room for all the rows that are shown. */
struct found {
    struct list lists[MATCH_WHOLE + 1];
};

/* Where the row goes, or NULL. */
static json_t *found_place(struct found *found, enum match match)
{
    struct list *list = &found->lists[match];

    if (match != MATCH_NONE && list->most == 0) {
        *list = (struct list){json_array(), ROWS_MAX};
    }
    return has_room(list) ? list->rows : NULL;
}

static json_t *found_json(const struct found *found)
{
    struct list all = {json_array()};

    for (enum match match = MATCH_WHOLE; match > MATCH_NONE; match--) {
        const struct list *list = &found->lists[match];

        for (size_t i = 0; i < json_array_size(list->rows) && json_array_size(all.rows) < ROWS_MAX; i++) {
            json_object_set_new(json_array_get(list->rows, i), "match", json_u64(match));
            json_array_append(all.rows, json_array_get(list->rows, i));
        }
        all.count += list->count;
        json_decref(list->rows);
    }
    return list_json(&all);
}

/* A topic that is left out may have their cursor. */
static size_t count_unused_groups(const struct status_report *report)
{
    return report->has_left_out ? 0 : report->unused.count;
}

/* The topic for which the unused groups seem to be meant: the only one that awaits a worker, or the only unread one. */
static const struct topic_row *find_awaiting_topic(const struct status_report *report)
{
    const struct topic_row *last[2] = {NULL, NULL};
    size_t counts[2] = {0, 0};

    for (size_t i = 0; count_unused_groups(report) > 0 && i < report->topic_count; i++) {
        const bool awaits = report->topics[i].troubles.has[TROUBLE_NO_WORKER];

        counts[awaits] += report->topics[i].is_unread;
        last[awaits] = report->topics[i].is_unread ? &report->topics[i] : last[awaits];
    }
    return counts[counts[true] > 0] == 1 ? last[counts[true] > 0] : NULL;
}

/* If all copies of a source are silent, the note of the source stands for them. Silent topics are sorted together. */
static bool is_of_silent_source(const struct status_report *report, const struct topic_row *copy)
{
    const struct topic_row *other = copy;

    while (other > report->topics && other[-1].troubles.has[TROUBLE_SILENT]) {
        other--;
    }
    for (; other < report->topics + report->topic_count && other->troubles.has[TROUBLE_SILENT]; other++) {
        if (copy_record_is_part_of(copy->name, other->name)) {
            return true;
        }
    }
    return false;
}

static json_t *topics_json(const struct status_report *report, const struct status_query *query)
{
    const struct topic_row *in_note_of_group = find_awaiting_topic(report);
    struct found found = {0};
    struct list troubled = list_of_notes(query);
    uint64_t appended = 0;

    for (const struct topic_row *topic = report->topics; topic < report->topics + report->topic_count; topic++) {
        const bool is_hidden = query->wanted[0] == '\0' && is_own_topic(topic->name);
        json_t *place = is_hidden ? NULL : found_place(&found, match_of(topic->name, query));

        appended += topic->appended;
        if (place != NULL) {
            json_array_append_new(place, topic_json(topic));
        }
        for (enum topic_trouble trouble = 0; trouble < TROUBLE_COUNT; trouble++) {
            if (!topic->troubles.has[trouble] || (trouble == TROUBLE_NO_WORKER && topic == in_note_of_group) ||
                (trouble == TROUBLE_SILENT && is_of_silent_source(report, topic))) {
                continue;
            }
            if (has_room(&troubled)) {
                json_array_append_new(troubled.rows, trouble_json(topic, trouble, query->program));
            }
        }
    }
    return json_pack("{s:o, s:o, s:o, s:o}", "count", json_u64(report->topic_count), "appended", json_u64(appended),
                     "found", found_json(&found), "attention", list_json(&troubled));
}

static json_t *sources_json(const struct status_report *report, const struct status_query *query)
{
    struct list sources = {json_array(), ROWS_MAX};
    const uint64_t now_ns = realtime_ns();
    char source[WALRUS_NAME_MAX + 1];

    for (const struct topic_row *topic = report->topics; topic < report->topics + report->topic_count; topic++) {
        const uint64_t heard_ns = topic->troubles.heard_ns;

        if (heard_ns != 0 && match_of(source_of_record(topic->name, source), query) != MATCH_NONE &&
            has_room(&sources)) {
            json_array_append_new(sources.rows, json_pack("{s:o, s:b, s:o}", "source", json_name(source), "is_silent",
                                                          (int)topic->troubles.has[TROUBLE_SILENT], "age_ms",
                                                          json_u64((now_ns - MIN(heard_ns, now_ns)) / 1'000'000)));
        }
    }
    return list_json(&sources);
}

static json_t *queues_json(const struct status_report *report, const struct status_query *query)
{
    struct found found = {0};
    struct list troubled = list_of_notes(query);
    uint64_t consumed = 0;
    uint64_t jumps = 0;
    uint64_t lag = 0;

    for (size_t i = 0; i < report->queue_count; i++) {
        const struct queue_row *queue = &report->queues[i];
        const enum match of_topic = match_of(queue->topic, query);
        const enum match of_group = match_of(queue->group.name, query);
        json_t *place = found_place(&found, MAX(of_topic, of_group));

        consumed += queue->consumed;
        jumps += 1 + group_report_jumps(&queue->group); /* a new queue also makes the sum jump */
        lag += queue->group.cursor.lag_entries;
        if (place != NULL) {
            json_array_append_new(place, status_queue_json(queue, query->program));
        }
        if (queue->note.is_shown && has_room(&troubled)) {
            json_array_append_new(troubled.rows, status_queue_note_json(queue, query->program));
        }
    }
    return json_pack("{s:o, s:o, s:o, s:o, s:o, s:o}", "count", json_u64(report->queue_count), "consumed",
                     json_u64(consumed), "jumps", json_u64(jumps), "lag", json_u64(lag), "found", found_json(&found),
                     "attention", list_json(&troubled));
}

static json_t *unread_topics_json(const struct status_report *report, const struct topic_row *only)
{
    struct list unread = {json_array(), UNREAD_NAMED};

    for (const struct topic_row *topic = report->topics; topic < report->topics + report->topic_count; topic++) {
        if (topic->is_unread && (only == NULL || topic == only) && has_room(&unread)) {
            json_array_append_new(unread.rows, json_name(topic->name));
        }
    }
    return list_json(&unread);
}

/* A group is not tied to a topic before its first worker, so its note names those that no group reads. */
static json_t *unused_groups_json(const struct status_report *report, const struct status_query *query)
{
    const struct topic_row *topic = find_awaiting_topic(report);
    json_t *unread = unread_topics_json(report, topic);
    struct list unused = list_of_notes(query);

    for (size_t i = 0; i < count_unused_groups(report); i++) {
        const char *group = report->unused.items[i].name;
        const bool is_paused = report->unused.items[i].is_paused;
        struct buffer command = {0};

        if (!has_room(&unused)) {
            continue;
        }
        buffer_printf(&command, "%s", query->program);
        if (is_paused) {
            buffer_printf(&command, " group resume");
            advice_add_operand(&command, group);
        } else if (topic != NULL) {
            advice_add_job_list(&command, " -n 10", group, topic->name);
        } else {
            buffer_printf(&command,
                          json_array_size(json_object_get(unread, "rows")) > 0 ? " topic ls -l" : " group ls");
        }
        json_array_append_new(unused.rows,
                              json_pack("{s:o, s:O, s:b, s:o}", "group", json_name(group), "unread", unread, "paused",
                                        (int)is_paused, "command", json_of_buffer(&command)));
    }
    json_decref(unread);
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

/* `as_notes`: only those that need attention. Otherwise those with a wanted name. */
static json_t *budgets_json(const struct status_report *report, const struct status_query *query, bool as_notes)
{
    const size_t notes_max = query->wants_all_notes ? NOTES_MAX : NOTES_FIRST;
    struct list budgets = {json_array(), as_notes ? notes_max : ROWS_MAX};
    char note[BUDGET_NOTE_BYTES];

    for (size_t i = 0; i < report->budgets.count; i++) {
        const struct walrus_budget *budget = &report->budgets.items[i];
        const bool is_wanted =
            as_notes ? budget_needs_attention(budget) : match_of(budget->directory, query) != MATCH_NONE;

        if (is_wanted && has_room(&budgets)) {
            json_array_append_new(budgets.rows,
                                  json_pack("{s:o, s:o, s:o, s:s, s:o}", "directory", json_name(budget->directory),
                                            "used_bytes", json_u64(budget->used_bytes), "limit_bytes",
                                            json_u64(budget->limit_bytes), "condition", budget_condition(budget),
                                            "reason", json_name(as_notes ? budget_note(budget, note) : "")));
        }
    }
    return list_json(&budgets);
}

json_t *status_report_json(const struct status_report *report, const struct status_query *query)
{
    return json_pack("{s:o, s:o, s:b, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "taken_ms", json_u64(report->taken_ms),
                     "age_ms", json_u64(monotonic_ms() - report->taken_ms), "complete", (int)!report->has_left_out,
                     "disk", disk_json(report), "topics", topics_json(report, query), "queues",
                     queues_json(report, query), "unused_groups", unused_groups_json(report, query), "sources",
                     sources_json(report, query), "budgets", budgets_json(report, query, false), "budget_notes",
                     budgets_json(report, query, true));
}
