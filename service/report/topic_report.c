#include "service/report/topic_report.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "service/base/array.h"
#include "service/partitions/partitions.h"
#include "service/core/compression.h"
#include "service/parse/topic_config.h"
#include "service/report/queue_workers.h"

#define REPORTS_AT_ONCE 500u /* topics that a daemon is asked for in one request */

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
    *group = (struct group_report){};
    group->cursor = cursor->cursor;
    group->queue = cursor->queue;
    group->backlog = cursor->backlog;
    group->schedule = cursor->schedule;
    group->activity = cursor->activity;
    group->ready_ns = cursor->ready_ns;
    group->running = cursor->limits.running;
    group->is_of_queue = cursor->is_of_queue;
    group->is_limited = cursor->limits.is_limited;
    group->is_serial = cursor->limits.is_serial;
    group->has_letters = cursor->has_letters;
    group->copier_state = cursor->copier_state;
    group->condition = queue_condition_of(cursor);
    group->is_paused = cursor->is_paused;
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

/* ---- the sum of partitions --------------------------------------------------------------------------------------- */

static void add_info(struct walrus_topic_info *sum, const struct walrus_topic_info *info)
{
    sum->refuses_appends |= info->refuses_appends;
    sum->first_sequence += info->first_sequence;
    sum->next_sequence += info->next_sequence;
    sum->first_offset += info->first_offset;
    sum->next_offset += info->next_offset;
    sum->durable_sequence += info->durable_sequence;
    sum->block_count += info->block_count;
    sum->block_bytes += info->block_bytes;
    sum->damages += info->damages;
    sum->gone_entries += info->gone_entries;
    sum->gone_bytes += info->gone_bytes;
    /* The time of a partition without entries is that of its creation. */
    if (info->next_sequence > 0 && (info->appended_ns > sum->appended_ns || sum->next_sequence == info->next_sequence))
        sum->appended_ns = info->appended_ns;
    if (info->last_error != WALRUS_OK && info->last_error_ns > sum->last_error_ns) {
        sum->last_error = info->last_error;
        sum->last_errno = info->last_errno;
        sum->last_error_ns = info->last_error_ns;
        memcpy(sum->last_error_message, info->last_error_message, sizeof(sum->last_error_message));
    }
}

static void add_space(struct walrus_space *sum, const struct walrus_space *space)
{
    sum->disk_bytes += space->disk_bytes;
    sum->packed_bytes += space->packed_bytes;
    sum->plain_bytes += space->plain_bytes;
    sum->waiting_bytes += space->waiting_bytes;
}

/* The recent answers are those of the partition with the most failures. count_workers() corrects the workers. */
static void add_activity(struct walrus_activity_info *sum, const struct walrus_activity_info *activity, bool is_first)
{
    sum->acknowledged += activity->acknowledged;
    sum->failed += activity->failed;
    sum->cancelled += activity->cancelled;
    sum->quiet_ns = is_first ? activity->quiet_ns : MIN(sum->quiet_ns, activity->quiet_ns);
    sum->longest_job_ns = MAX(sum->longest_job_ns, activity->longest_job_ns);
    sum->workers = MAX(sum->workers, activity->workers);
    sum->busy_workers = MAX(sum->busy_workers, activity->busy_workers);
    sum->has_kafka_members |= activity->has_kafka_members;
    sum->has_just_failed |= activity->has_just_failed;
    sum->moves += activity->moves;
    if (activity->recent_failures > sum->recent_failures) {
        sum->recent_failures = activity->recent_failures;
        sum->recent_answers = activity->recent_answers;
        sum->last_failure_age_ns = activity->last_failure_age_ns;
    }
}

static void add_group(struct group_report *sum, const struct group_report *group)
{
    sum->cursor.sequence += group->cursor.sequence;
    sum->cursor.durable_sequence += group->cursor.durable_sequence;
    sum->cursor.lag_entries += group->cursor.lag_entries;
    sum->cursor.lag_bytes += group->cursor.lag_bytes;
    sum->cursor.taken_entries += group->cursor.taken_entries;
    sum->cursor.overtaken_entries += group->cursor.overtaken_entries;
    sum->cursor.checkpointed_ns = MAX(sum->cursor.checkpointed_ns, group->cursor.checkpointed_ns);
    sum->cursor.handle_count += group->cursor.handle_count;
    sum->cursor.damaged |= group->cursor.damaged;
    sum->queue.in_flight += group->queue.in_flight;
    sum->queue.oldest_age_ns = MAX(sum->queue.oldest_age_ns, group->queue.oldest_age_ns);
    sum->queue.waiting_again += group->queue.waiting_again;
    sum->queue.redeliveries += group->queue.redeliveries;
    sum->queue.dead_letters += group->queue.dead_letters;
    sum->queue.missed_entries += group->queue.missed_entries;
    sum->backlog.lag_ns = MAX(sum->backlog.lag_ns, group->backlog.lag_ns);
    sum->ready_ns = MAX(sum->ready_ns, group->ready_ns);
    sum->backlog.delayed_entries += group->backlog.delayed_entries;
    sum->schedule.waiting_for_key += group->schedule.waiting_for_key;
    /* One worker serves its partitions in turn, so only the sum tells whether it is stuck or behind. */
    if (group->condition != QUEUE_STUCK && group->condition != QUEUE_BEHIND)
        sum->condition = MAX(sum->condition, group->condition);
    sum->is_paused |= group->is_paused;
    sum->running = MAX(sum->running, group->running);
    sum->is_of_queue |= group->is_of_queue;
    sum->is_limited |= group->is_limited;
    sum->is_serial |= group->is_serial;
    sum->has_letters |= group->has_letters;
    sum->copier_state = MAX(sum->copier_state, group->copier_state);
    sum->schedule.due_later += group->schedule.due_later;
    sum->schedule.is_at_limit |= group->schedule.is_at_limit;
}

static struct topic_extent extent_of(const struct walrus_topic_info *info)
{
    return (struct topic_extent){info->first_sequence, info->next_sequence - info->first_sequence,
                                 info->next_offset - info->first_offset};
}

static void topic_sum_add(struct topic_report *sum, const struct topic_report *partition)
{
    const struct topic_extent extent = extent_of(&partition->info);

    if (sum->info.id == 0) {
        sum->info = partition->info;
        sum->rules = partition->rules;
    } else {
        add_info(&sum->info, &partition->info);
    }
    add_space(&sum->space, &partition->space);
    topic_troubles_merge(&sum->troubles, &partition->troubles);
    sum->unique.ids += partition->unique.ids;
    sum->unique.repeats += partition->unique.repeats;
    for (size_t i = 0; i < partition->group_count; i++) {
        const struct group_report *group = &partition->groups[i];
        const struct service_cursor_report empty = {
            .cursor = {.group = group->name, .consistency = group->cursor.consistency}};
        size_t at = 0;

        while (at < sum->group_count && strcmp(sum->groups[at].name, group->name) != 0)
            at++;
        const bool is_first = at == sum->group_count;
        if (is_first && take_group(&empty, sum) != 0)
            return;
        add_activity(&sum->groups[at].activity, &group->activity, is_first);
        add_group(&sum->groups[at], group);
        sum->groups[at].covered.first_sequence += extent.first_sequence;
        sum->groups[at].covered.entries += extent.entries;
        sum->groups[at].covered.bytes += extent.bytes;
    }
}

static void note_job(const struct service_job *job, void *has_job)
{
    (void)job;
    *(bool *)has_job = true;
}

/* True unless each partition is known to have none. */
static bool has_ready_job(const struct partitions *found, const char *group)
{
    bool has_job = false;

    for (uint32_t i = 0; !has_job && i < found->count; i++) {
        struct service_job_page page = {
            .states = WALRUS_JOB_READY, .max_jobs = 1, .visit = note_job, .context = &has_job};
        struct service_topic *topic = NULL;
        struct walrus_error error;

        if (partitions_open(found, i, 0, &topic, &error) != WALRUS_OK ||
            service_jobs_list(topic, group, &page, &error) != WALRUS_OK || page.from != WALRUS_NO_JOB)
            has_job = true;
        service_topic_close(topic);
    }
    return has_job;
}

/* In a partition where a group has no cursor yet, it will start at the first retained entry. */
static void topic_sum_end(struct topic_report *sum, const struct partitions *found)
{
    const struct topic_extent all = extent_of(&sum->info);

    sum->troubles.has[TROUBLE_NO_WORKER] &= sum->group_count == 0;
    for (size_t i = 0; i < sum->group_count; i++) {
        struct group_report *group = &sum->groups[i];
        const uint64_t unread = all.entries - group->covered.entries;

        group->cursor.sequence += all.first_sequence - group->covered.first_sequence;
        group->cursor.durable_sequence += all.first_sequence - group->covered.first_sequence;
        group->cursor.lag_entries += unread;
        group->cursor.lag_bytes += all.bytes - group->covered.bytes;
        if (unread > 0 && group->cursor.handle_count == 0 && !has_ready_job(found, group->name)) {
            group->backlog.delayed_entries += unread;
            group->schedule.due_later += unread;
        }
        const struct service_cursor_report whole = group_report_as_cursor(group);
        const enum queue_condition condition = queue_condition_of(&whole);
        /* A pipe that has failed in one partition has left the others without a worker. */
        const bool has_failed = condition == QUEUE_FAILING && group->cursor.handle_count == 0;
        group->condition = has_failed ? condition : MAX(group->condition, condition);
    }
}

/* ---- of many ----------------------------------------------------------------------------------------------------- */

struct portion {
    struct {
        const char *name;
        struct topic_report report;
    } items[REPORTS_AT_ONCE];
    size_t count;
};

/* The engine's flag knows only the refusals after a failed sync. */
static void take_troubles(const char *name, const struct service_topic_report *report, void *context)
{
    struct topic_report *topic = context;

    topic->troubles = topic_troubles_of(report);
    topic_troubles_add_source(&topic->troubles, name, report);
    topic->info.refuses_appends = topic->troubles.has[TROUBLE_REFUSING];
}

static void take_topic(const char *name, const struct service_topic_report *report, void *context)
{
    struct portion *portion = context;

    portion->items[portion->count].name = name;
    portion->items[portion->count++].report =
        (struct topic_report){.info = report->info, .space = report->space, .unique = report->unique};
    take_troubles(name, report, &portion->items[portion->count - 1].report);
}

static int take_cursor(const struct service_cursor_report *cursor, void *context)
{
    struct portion *portion = context;

    return take_group(cursor, &portion->items[portion->count - 1].report);
}

/* A topic that is gone by now is reported with the settings that its info has. */
static enum walrus_code add_rules(struct service *log, const char *name, struct topic_report *report,
                                  struct walrus_error *error)
{
    struct service_topic *topic = NULL;

    topic_rules_from_info(&report->rules, &report->info, NULL);
    if (!topic_rules_need_extras(&report->info) && !topic_rules_need_tags(&report->info))
        return WALRUS_OK;
    enum walrus_code code = service_topic_open(log, name, 0, NULL, &topic, error);
    if (code == WALRUS_OK)
        code = service_topic_get_rules(topic, &report->info, &report->rules, error);
    service_topic_close(topic);
    return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_DELETED ? WALRUS_OK : code;
}

/* Skips the names that are not plain topics. `*stopped`: the visitor has ended the walk. */
static enum walrus_code visit_plain(struct service *log, char *const *names, size_t name_count, topic_visitor *visit,
                                    void *context, bool *stopped, struct walrus_error *error)
{
    struct portion *portion = malloc(sizeof(*portion));
    if (portion == NULL)
        return topics_no_memory(error);
    const struct service_report_reader reader = {.topic = take_topic, .report = take_cursor, .context = portion};
    enum walrus_code code = WALRUS_OK;
    bool log_is_default = topic_config_log_is_default(log);
    bool ended = false;

    for (size_t i = 0; code == WALRUS_OK && !ended && i < name_count; i += REPORTS_AT_ONCE) {
        size_t count = MIN(name_count - i, REPORTS_AT_ONCE);

        portion->count = 0;
        code = service_topic_reports(log, names + i, count, &reader, error);
        for (size_t j = 0; j < portion->count; j++) {
            struct topic_report *report = &portion->items[j].report;

            topic_config_name_default(&report->info, log_is_default);
            if (code == WALRUS_OK && !ended)
                code = add_rules(log, portion->items[j].name, report, error);
            if (code == WALRUS_OK && !ended)
                code = finish_report(report, error);
            if (code == WALRUS_OK && !ended)
                ended = visit(portion->items[j].name, report, context) != 0;
            topic_report_free(report);
        }
    }
    free(portion);
    *stopped = ended;
    return code;
}

static int add_partition(const char *name, struct topic_report *report, void *context)
{
    (void)name;
    topic_sum_add(context, report);
    return 0;
}

/* Only their names tell whether the handles in several partitions belong to one worker. */
static void count_workers(struct service *log, const char *name, struct group_report *group)
{
    struct queue_workers workers = {0};
    struct walrus_error error;

    /* A user who may see the figures may still lack the right to list the workers. */
    if (queue_workers_read(&workers, log, name, group->name, &error) == WALRUS_OK) {
        group->activity.workers = (uint32_t)workers.count;
        group->activity.busy_workers = 0;
        for (size_t i = 0; i < workers.count; i++)
            group->activity.busy_workers += workers.items[i].report.is_busy;
    }
    queue_workers_free(&workers);
}

static enum walrus_code read_partitioned(struct service *log, const char *name, struct topic_report *report,
                                         struct walrus_error *error)
{
    struct topic_names names = {0};
    struct partitions found;
    char partition[WALRUS_NAME_MAX + 1];
    bool stopped;
    enum walrus_code code = partitions_find(log, name, &found, error);

    for (uint32_t i = 0; code == WALRUS_OK && i < found.count; i++)
        code =
            topic_names_add(&names, partitions_name(&found, i, partition)) == 0 ? WALRUS_OK : topics_no_memory(error);
    if (code == WALRUS_OK)
        code = visit_plain(log, names.names, names.count, add_partition, report, &stopped, error);
    topic_names_free(&names);
    topic_sum_end(report, &found);
    for (size_t i = 0; code == WALRUS_OK && i < report->group_count; i++) {
        if (report->groups[i].activity.workers > 0)
            count_workers(log, name, &report->groups[i]);
    }
    report->partitions = found.is_directory ? found.count : 0;
    return code == WALRUS_OK ? finish_report(report, error) : code;
}

enum walrus_code topic_reports_visit(struct service *log, const struct topic_names *names, topic_visitor *visit,
                                     void *context, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    bool ended = false;

    for (size_t first = 0, end = 0; code == WALRUS_OK && !ended && first < names->count; first = ++end) {
        struct topic_report whole = {0};

        while (end < names->count && !topic_names_is_partitioned(names, end))
            end++;
        if (end > first)
            code = visit_plain(log, names->names + first, end - first, visit, context, &ended, error);
        if (code != WALRUS_OK || ended || end == names->count)
            break;
        code = read_partitioned(log, names->names[end], &whole, error);
        if (code == WALRUS_OK && whole.info.id != 0)
            ended = visit(names->names[end], &whole, context) != 0;
        code = code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_TOPIC ? WALRUS_OK : code;
        if (code != WALRUS_OK && names->has_left_out != NULL) {
            *names->has_left_out = true;
            code = WALRUS_OK;
        }
        topic_report_free(&whole);
    }
    return code;
}

/* ---- of one ------------------------------------------------------------------------------------------------------ */

static int skip_cursor(const struct service_cursor_report *cursor, void *context)
{
    (void)cursor, (void)context;
    return 0;
}

enum walrus_code topic_report_read(struct service *log, const char *name, struct topic_report *report,
                                   struct walrus_error *error)
{
    struct service_topic *topic;
    enum walrus_code code;

    memset(report, 0, sizeof(*report));
    code = service_topic_open(log, name, 0, NULL, &topic, error);
    if (code != WALRUS_OK)
        return code == WALRUS_E_NOT_TOPIC ? read_partitioned(log, name, report, error) : code;
    code = service_topic_info(topic, &report->info, error);
    topic_config_name_default(&report->info, topic_config_log_is_default(log));
    if (code == WALRUS_OK)
        code = service_topic_get_rules(topic, &report->info, &report->rules, error);
    if (code == WALRUS_OK)
        code = service_topic_space(topic, &report->space, error);
    if (code == WALRUS_OK)
        code = service_topic_unique_info(topic, &report->info, &report->unique, error);
    if (code == WALRUS_OK)
        code = service_topic_cursor_reports(topic, take_group, report, error);
    const struct service_report_reader troubles = {.topic = take_troubles, .report = skip_cursor, .context = report};
    if (code == WALRUS_OK) /* the figures are right without the troubles */
        (void)service_topic_reports(log, (char *const *)&name, 1, &troubles, &(struct walrus_error){0});
    if (code == WALRUS_OK)
        code = finish_report(report, error);
    service_topic_close(topic);
    return code;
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

uint64_t group_report_consumed(const struct topic_report *topic, const struct group_report *group)
{
    const uint64_t others = group->cursor.lag_entries - group->rotated_entries + group->cursor.overtaken_entries;

    return topic->info.next_sequence - MIN(others, topic->info.next_sequence);
}

uint64_t group_report_jumps(const struct group_report *group)
{
    return group->activity.moves + group->activity.cancelled;
}

struct service_cursor_report group_report_as_cursor(const struct group_report *group)
{
    struct service_cursor_report report = {.cursor = group->cursor,
                                           .queue = group->queue,
                                           .backlog = group->backlog,
                                           .schedule = group->schedule,
                                           .is_paused = group->is_paused,
                                           .is_of_queue = group->is_of_queue,
                                           .activity = group->activity,
                                           .ready_ns = group->ready_ns,
                                           .has_letters = group->has_letters,
                                           .copier_state = group->copier_state,
                                           .limits = {.is_limited = group->is_limited, .is_serial = group->is_serial}};

    report.cursor.group = group->name;
    return report;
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
        const struct service_cursor_report cursor = group_report_as_cursor(&report->groups[i]);

        figures_from_queue(&figures, &cursor, report->groups[i].condition);
        json_array_append_new(
            groups, json_with_figures(json_pack("{s:o}", "group", json_name(report->groups[i].name)), &figures));
    }
    if (info->last_error != WALRUS_OK)
        last_error =
            json_pack("{s:s, s:i, s:o, s:o}", "code", walrus_code_name(info->last_error), "errno", info->last_errno,
                      "time_ns", json_u64(info->last_error_ns), "message", json_name(info->last_error_message));
    figures_from_topic(&figures, info, &report->space, &report->unique, &report->rules);
    object = json_with_figures(json_pack("{s:o}", "topic", json_name(name)), &figures);
    rest = json_pack("{s:o, s:o, s:o}", "last_error", last_error, "lag",
                     last != NULL ? json_u64(last->cursor.lag_entries) : json_null(), "groups", groups);
    if (report->partitions > 0)
        json_object_set_new(rest, "partitions", json_u64(report->partitions));
    if (json_object_update_new(object, rest) == 0)
        return object;
    json_decref(object);
    return NULL;
}
