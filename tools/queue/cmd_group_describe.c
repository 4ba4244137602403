/* walrus group describe - the cursors of groups, from one report on the whole log. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/base/array.h"
#include "service/partitions/partitions.h"
#include "service/parse/time_text.h"
#include "service/parse/words.h"
#include "service/report/topic_names.h"
#include "tools/cli/output.h"
#include "tools/cli/cli.h"
#include "tools/report/topics.h"

struct row {
    struct service_cursor_report report; /* its names point into `names` */
    size_t whole_length;                 /* of the name of the partitioned topic; 0: the topic is no partition */
    uint32_t partition;
    char names[];
};

struct describe {
    const struct cli *cli;
    struct service *service;
    struct row **rows; /* sorted by group, then by topic */
    size_t count;
    size_t capacity;
    bool out_of_memory;
    bool printed; /* a group was printed already */
};

static int add_row(const struct service_cursor_report *report, void *context)
{
    struct describe *describe = context;
    size_t topic_size = strlen(report->topic) + 1;
    size_t group_size = strlen(report->cursor.group) + 1;

    struct row *row = NULL;
    if (ARRAY_RESERVE(&describe->rows, &describe->capacity, describe->count + 1))
        row = malloc(sizeof(*row) + topic_size + group_size);
    if (row == NULL) {
        describe->out_of_memory = true;
        return 1;
    }
    row->report = *report;
    row->whole_length = 0;
    row->report.topic = memcpy(row->names, report->topic, topic_size);
    row->report.cursor.group = memcpy(row->names + topic_size, report->cursor.group, group_size);
    describe->rows[describe->count++] = row;
    return 0;
}

static int compare_rows(const void *a, const void *b)
{
    const struct service_cursor_report *left = &(*(struct row *const *)a)->report;
    const struct service_cursor_report *right = &(*(struct row *const *)b)->report;
    int order = strcmp(left->cursor.group, right->cursor.group);

    return order != 0 ? order : strcmp(left->topic, right->topic);
}

static int compare_partitions(const void *a, const void *b)
{
    return (int)(*(struct row *const *)a)->partition - (int)(*(struct row *const *)b)->partition;
}

/* Marks the rows of partitions, which are neighbors after the sort, and orders them by number. */
static void find_partitions(struct describe *describe)
{
    for (size_t first = 0, end = 1; first < describe->count; first = end++) {
        const struct row *head = describe->rows[first];
        char name[WALRUS_NAME_MAX + 1];
        struct walrus_error ignored; /* the rows are right without the mark */
        struct partitions found;
        size_t length;
        size_t other;
        uint32_t index;

        if (!partitions_parse_name(head->report.topic, &length, &describe->rows[first]->partition))
            continue;
        while (end < describe->count &&
               strcmp(describe->rows[end]->report.cursor.group, head->report.cursor.group) == 0 &&
               partitions_parse_name(describe->rows[end]->report.topic, &other, &index) && other == length &&
               memcmp(describe->rows[end]->report.topic, head->report.topic, length) == 0)
            describe->rows[end++]->partition = index;
        snprintf(name, sizeof(name), "%.*s", (int)length, head->report.topic);
        if (partitions_find(describe->service, name, &found, &ignored) != WALRUS_OK)
            continue;
        for (size_t i = first; i < end; i++)
            describe->rows[i]->whole_length = length;
        qsort(describe->rows + first, end - first, sizeof(struct row *), compare_partitions);
    }
}

static size_t first_row_of(const struct describe *describe, const char *group)
{
    return LOWER_BOUND(i, describe->count, strcmp(describe->rows[i]->report.cursor.group, group) < 0);
}

static json_t *last_consumer_json(const struct service_last_consumer *last)
{
    if (last->time_ns == 0)
        return json_null();
    return json_pack("{s:o, s:o, s:o, s:o}", "program", json_name(last->program), "pid", json_u64(last->pid), "time_ns",
                     json_u64(last->time_ns), "first_sequence", json_u64(last->first_sequence));
}

static json_t *held_job_json(const struct service_cursor_report *report)
{
    if (report->held_worker.pid == 0)
        return json_null();
    return json_pack("{s:o, s:o, s:o}", "sequence", json_u64(report->held_sequence), "pid",
                     json_u64(report->held_worker.pid), "machine", json_name(report->held_worker.machine));
}

static void add_worker_json(const struct service_worker_report *report, void *context)
{
    const bool is_known = report->worker.pid != 0;

    json_array_append_new(context, json_pack("{s:o, s:o, s:b, s:o, s:o, s:o}", "pid",
                                             is_known ? json_u64(report->worker.pid) : json_null(), "machine",
                                             is_known ? json_name(report->worker.machine) : json_null(), "busy",
                                             (int)report->is_busy, "held", json_u64(report->held_entries), "first_held",
                                             json_u64(report->first_held), "held_ns", json_u64(report->held_ns)));
}

/* The report is right without them, so a failure only leaves them out. */
static void list_workers(const struct describe *describe, const struct service_cursor_report *report,
                         void (*visit)(const struct service_worker_report *worker, void *context), void *context)
{
    struct service_topic *topic = NULL;
    struct walrus_error error;

    if (report->activity.workers > 0 &&
        service_topic_open(describe->service, report->topic, 0, NULL, &topic, &error) == WALRUS_OK)
        (void)service_workers_list(topic, report->cursor.group, visit, context, &error);
    service_topic_close(topic);
}

static json_t *activity_json(const struct describe *describe, const struct service_cursor_report *report)
{
    const struct walrus_activity_info *activity = &report->activity;
    json_t *workers = json_array();

    list_workers(describe, report, add_worker_json, workers);
    return json_pack("{s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "condition",
                     queue_condition_name(queue_condition_of(report)), "ready", json_u64(queue_ready_jobs(report)),
                     "workers", json_u64(activity->workers), "busy_workers", json_u64(activity->busy_workers),
                     "acknowledged", json_u64(activity->acknowledged), "failed", json_u64(activity->failed),
                     "cancelled", json_u64(activity->cancelled), "worker_list", workers);
}

static void print_json(const struct describe *describe, const struct row *row)
{
    const struct service_cursor_report *report = &row->report;
    const struct walrus_cursor_info *cursor = &report->cursor;
    const struct walrus_queue_info *queue = &report->queue;
    char consistency[TIME_TEXT_MAX];

    json_t *object = json_pack(
        "{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:s, s:b, "
        "s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:b, s:b, s:o}",
        "group", json_name(cursor->group), "topic", json_name(report->topic), "cursor", json_u64(cursor->sequence),
        "durable", json_u64(cursor->durable_sequence), "end", json_u64(report->next_sequence), "lag",
        json_u64(cursor->lag_entries), "lag_bytes", json_u64(cursor->lag_bytes), "taken",
        json_u64(cursor->taken_entries), "overtaken", json_u64(cursor->overtaken_entries), "checkpointed_ns",
        json_u64(cursor->checkpointed_ns), "consistency", walrus_consistency_text(&cursor->consistency, consistency),
        "damaged", (int)cursor->damaged, "in_flight", json_u64(queue->in_flight), "oldest_age_ns",
        json_u64(queue->oldest_age_ns), "redeliveries", json_u64(queue->redeliveries), "dead_letters",
        json_u64(queue->dead_letters), "last_consumer", last_consumer_json(&report->last_consumer), "lag_ns",
        json_u64(report->backlog.lag_ns), "delayed", json_u64(report->backlog.delayed_entries), "due_later",
        json_u64(report->schedule.due_later), "waiting_for_key", json_u64(report->schedule.waiting_for_key), "at_limit",
        (int)report->schedule.is_at_limit, "paused", (int)report->is_paused, "held_job", held_job_json(report));
    if (object != NULL)
        json_object_update_new(object, activity_json(describe, report));
    if (object != NULL && row->whole_length > 0)
        json_object_set_new(object, "partition", json_u64(row->partition));
    out_json(&std_out, object);
}

/* Scripts read the five columns of the table, so only a terminal gets more. */
static bool shows_backlog(void)
{
    return isatty(STDOUT_FILENO);
}

static void print_text(const struct service_cursor_report *report)
{
    const struct walrus_cursor_info *cursor = &report->cursor;
    const struct walrus_queue_info *queue = &report->queue;
    const struct service_last_consumer *last = &report->last_consumer;
    uint64_t lag_seconds = report->backlog.lag_ns / 1000000000U;
    uint64_t delayed = report->backlog.delayed_entries;
    char text[TIME_TEXT_MAX];
    char size[SIZE_TEXT_MAX];

    out_printf(&std_out, "%-24s %12" PRIu64 " %12" PRIu64 " %12" PRIu64 " %14s", report->topic, cursor->sequence,
               report->next_sequence, cursor->lag_entries, size_text(cursor->lag_bytes, size));
    if (shows_backlog())
        out_printf(&std_out, " %10" PRIu64 " %10" PRIu64, lag_seconds, delayed);
    out_printf(&std_out, "%s\n",
               cursor->damaged ? "  damaged: the position is lost; `walrus cursor set` lets retention go on" : "");
    if (!shows_backlog() && delayed > 0)
        out_printf(&std_out, "  delayed: %" PRIu64 ", lag: %" PRIu64 "s\n", delayed, lag_seconds);
    if (report->schedule.waiting_for_key > 0 || report->schedule.due_later > 0)
        out_printf(&std_out, "  waiting for their key: %" PRIu64 ", produced for later: %" PRIu64 "\n",
                   report->schedule.waiting_for_key, report->schedule.due_later);
    if (report->schedule.is_at_limit)
        out_text(&std_out, "  at the limit: too many jobs wait, so later ones start only when some of these finish\n");
    if (queue->in_flight > 0 || queue->redeliveries > 0 || queue->dead_letters > 0)
        out_printf(
            &std_out, "  in flight: %" PRIu64 ", oldest: %s, redeliveries: %" PRIu64 ", dead letters: %" PRIu64 "\n",
            queue->in_flight, duration_text(queue->oldest_age_ns, text), queue->redeliveries, queue->dead_letters);
    if (shows_backlog() && report->held_worker.pid != 0)
        out_printf(&std_out, "  first held job: %" PRIu64 ", by pid %" PRIu32 " on %s; see `walrus job ls`\n",
                   report->held_sequence, report->held_worker.pid, report->held_worker.machine);
    if (last->time_ns != 0)
        out_printf(&std_out, "  last O_NONBLOCK consumer: %s, pid %" PRIu32 ", at %s, from sequence %" PRIu64 "\n",
                   last->program[0] != '\0' ? last->program : "unknown program", last->pid,
                   time_text(last->time_ns, text), last->first_sequence);
}

static void print_worker(const struct service_worker_report *report, void *context)
{
    struct buffer text = {0};

    (void)context;
    queue_worker_describe(&text, report);
    out_printf(&std_out, "    %.*s\n", (int)text.length, text.length > 0 ? text.chars : "");
    buffer_free(&text);
}

static void print_activity(const struct describe *describe, const struct service_cursor_report *report)
{
    const struct walrus_activity_info *activity = &report->activity;

    out_printf(&std_out,
               "  %s; acknowledged: %" PRIu64 ", failed: %" PRIu64 ", cancelled: %" PRIu64 ", workers: %" PRIu32 "\n",
               queue_condition_name(queue_condition_of(report)), activity->acknowledged, activity->failed,
               activity->cancelled, activity->workers);
    list_workers(describe, report, print_worker, NULL);
}

/* After the last row of a partitioned topic. It also counts the partitions in which the group has no cursor yet. */
static void print_total(const struct describe *describe, size_t i)
{
    const struct row *row = describe->rows[i];
    const struct row *next = i + 1 < describe->count ? describe->rows[i + 1] : NULL;
    char name[WALRUS_NAME_MAX + 1];
    char size[SIZE_TEXT_MAX];
    struct topic_report whole;
    struct walrus_error ignored;

    if (row->whole_length == 0 || (next != NULL && strcmp(next->report.cursor.group, row->report.cursor.group) == 0 &&
                                   strncmp(next->report.topic, row->report.topic, row->whole_length + 1) == 0))
        return;
    snprintf(name, sizeof(name), "%.*s", (int)row->whole_length, row->report.topic);
    bool is_read = topic_report_read(describe->service, name, &whole, &ignored) == WALRUS_OK;
    for (size_t j = 0; is_read && j < whole.group_count; j++) {
        if (strcmp(whole.groups[j].name, row->report.cursor.group) == 0)
            out_printf(&std_out, "  all %" PRIu32 " partitions of %s: lag %" PRIu64 ", bytes %s\n", whole.partitions,
                       name, whole.groups[j].cursor.lag_entries, size_text(whole.groups[j].cursor.lag_bytes, size));
    }
    topic_report_free(&whole);
}

/* A group without a cursor has no row. Scripts count the lines, so only a terminal gets this one. */
static void print_no_cursor(const struct walrus_group_info *info)
{
    if (shows_backlog() && info->id != 0 && !info->is_temporary)
        out_text(&std_out, "  no cursor: the group has not read any topic that exists\n");
}

static void print_pause(struct service *service, const char *group)
{
    struct group_rules rules;

    if (service_group_get_rules(service, group, RULE_BIT(GROUP_PAUSED), &rules, READ_FRESH, NULL) == WALRUS_OK &&
        rules.is_paused)
        out_text(&std_out, "  paused: no job starts until `walrus group resume`\n");
}

static void print_group(struct describe *describe, const char *group, const struct walrus_group_info *info)
{
    bool json = describe->cli->json;
    size_t first = first_row_of(describe, group);

    if (!json && describe->cli->argument_count != 1)
        out_printf(&std_out, "%s%s:\n", describe->printed ? "\n" : "", group);
    if (!json)
        out_printf(&std_out, "%-24s %12s %12s %12s %14s%s\n", "TOPIC", "CURSOR", "END", "LAG", "BYTES",
                   shows_backlog() ? "    SECONDS    DELAYED" : "");
    describe->printed = true;
    if (!json)
        print_pause(describe->service, group);
    if (!json && (first == describe->count || strcmp(describe->rows[first]->report.cursor.group, group) != 0))
        print_no_cursor(info);
    for (size_t i = first; i < describe->count && strcmp(describe->rows[i]->report.cursor.group, group) == 0; i++) {
        if (json) {
            print_json(describe, describe->rows[i]);
        } else {
            print_text(&describe->rows[i]->report);
            if (shows_backlog())
                print_activity(describe, &describe->rows[i]->report);
            print_total(describe, i);
        }
    }
}

static int print_listed(const struct walrus_group_info *group, void *context)
{
    print_group(context, group->name, group);
    return std_out.error;
}

static int print_groups(struct describe *describe, struct service *service)
{
    const struct cli *cli = describe->cli;
    struct walrus_error error = {0};
    struct walrus_group_info info;
    int status = CLI_OK;

    if (cli->argument_count == 0 && service_group_list(service, print_listed, describe, &error) != WALRUS_OK)
        return cli_fail(cli, &error, NULL);
    for (unsigned i = 0; i < cli->argument_count; i++) {
        const char *group = word_group(cli->arguments[i]);
        enum walrus_code code = service_group_find(service, group, &info, &error);

        if (code == WALRUS_E_INVALID)
            error.code = WALRUS_E_NOT_FOUND;
        if (code == WALRUS_OK)
            print_group(describe, group, &info);
        else
            status = topics_fail_group(cli, service, cli->arguments[i], &error);
    }
    return status;
}

struct deleted_rows {
    struct describe *describe;
    const char *alias;
};

static void begin_deleted(const char *name, const struct service_topic_report *, void *rows)
{
    ((struct deleted_rows *)rows)->alias = name;
}

/* The report has the topic's last name, which another topic may have by now. */
static int add_deleted_row(const struct service_cursor_report *report, void *context)
{
    const struct deleted_rows *rows = context;
    struct service_cursor_report renamed = *report;

    renamed.topic = rows->alias;
    return add_row(&renamed, rows->describe);
}

/* The rows of all groups are added, and only those of the named groups are printed. */
static enum walrus_code add_deleted_rows(struct service *service, struct describe *describe, struct walrus_error *error)
{
    struct deleted_rows rows = {.describe = describe};
    const struct service_report_reader reader = {.topic = begin_deleted, .report = add_deleted_row, .context = &rows};
    struct topic_names deleted = {};

    topic_names_add_unfinished(service, READ_FRESH, &deleted);
    enum walrus_code code =
        deleted.count > 0 ? service_topic_reports(service, deleted.names, deleted.count, &reader, error) : WALRUS_OK;
    topic_names_free(&deleted);
    return code;
}

static int describe_log(struct service *service, void *context)
{
    struct describe *describe = context;
    const struct cli *cli = describe->cli;
    const char *only = cli->argument_count == 1 ? word_group(cli->arguments[0]) : NULL;
    struct walrus_error error = {0};
    enum walrus_code code = service_cursor_reports(service, only, add_row, describe, &error);

    if (code == WALRUS_OK)
        code = add_deleted_rows(service, describe, &error);
    if (code == WALRUS_OK && describe->out_of_memory)
        code = service_fail_memory(&error, "list the cursors");
    /* print_groups() reports a group that does not exist. */
    if (code != WALRUS_OK && (only == NULL || (code != WALRUS_E_NOT_FOUND && code != WALRUS_E_INVALID)))
        return cli_fail(cli, &error, NULL);
    if (describe->count > 0)
        qsort(describe->rows, describe->count, sizeof(struct row *), compare_rows);
    describe->service = service;
    find_partitions(describe);
    return print_groups(describe, service);
}

static int run_group_describe(struct cli *cli, int argc, char **argv)
{
    struct describe describe = {.cli = cli};

    cli_parse(cli, argc, argv, NULL);
    cli->only_reads = true;
    int status = cli_on_log(cli, false, describe_log, &describe);
    while (describe.count > 0)
        free(describe.rows[--describe.count]);
    free(describe.rows);
    return status;
}

const struct command cmd_group_describe = {
    .name = "group describe",
    .summary = "show the position and lag of groups in each topic",
    .arguments = "[GROUP...]",
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Shows, for each topic that a group uses, the group's next entry, the end of the topic, and the entries and "
           "bytes that are not consumed yet. On a terminal, SECONDS is the age of the oldest such entry, and DELAYED "
           "counts those that are not due yet; scripts get both from --json. A terminal also shows each queue's "
           "condition and workers. "
           "Without GROUP, it shows all groups. `walrus job ls` lists the single jobs and their workers.\v"
           "Indented lines add the jobs that wait for their key or were produced for later, the entries in flight "
           "(held but not acknowledged), the age of the oldest one, the totals "
           "of redeliveries and dead letters, and the last program that consumed by opening the topic with "
           "O_NONBLOCK. A partitioned topic has a line for each partition, and an indented line with the total.\n"
           "--json: one object per cursor: group, topic, cursor, durable, end, lag, lag_bytes, taken, overtaken, "
           "checkpointed_ns, consistency, damaged, in_flight, oldest_age_ns, redeliveries, dead_letters, "
           "last_consumer, lag_ns, delayed, due_later, waiting_for_key, at_limit, paused, held_job, condition, ready, "
           "workers, "
           "busy_workers, acknowledged, failed, cancelled, worker_list.",
    .run = run_group_describe,
};
