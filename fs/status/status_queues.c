#include "fs/status/status_queues.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <walrus/walrus_jobs.h>

#include "service/core/copy.h"
#include "service/core/job_rules.h"
#include "service/parse/rule_text.h"
#include "service/partitions/partitions.h"

/* On a remote mount, each question about a row is a request. So only the most urgent rows get them. */
constexpr size_t NAMES_ASKED_MAX = 1000;
constexpr size_t DETAILS_ASKED_MAX = 100;
constexpr size_t HELD_JOBS_READ_MAX = 32; /* of one partition, to find those that have reported their progress */

/* ---- order ---- */

/* A queue that a worker has given up on comes before one that somebody has paused. */
static int urgency_of(const struct queue_row *row)
{
    static const uint8_t ranks[QUEUE_CONDITION_COUNT] = {
        [QUEUE_WAITING] = 1, [QUEUE_WORKING] = 2,    [QUEUE_LIMITED] = 3, [QUEUE_PAUSED] = 4,
        [QUEUE_BEHIND] = 5,  [QUEUE_NO_WORKERS] = 6, [QUEUE_FAILING] = 7, [QUEUE_STUCK] = 8};

    return ranks[row->group.condition];
}

static int compare_rows(const void *a, const void *b)
{
    const struct queue_row *left = a;
    const struct queue_row *right = b;
    const uint64_t left_lag = left->group.cursor.lag_entries;
    const uint64_t right_lag = right->group.cursor.lag_entries;
    int order = urgency_of(right) - urgency_of(left);

    order = order != 0 ? order : (left_lag < right_lag) - (left_lag > right_lag);
    order = order != 0 ? order : strcmp(left->topic, right->topic);
    return order != 0 ? order : strcmp(left->group.name, right->group.name);
}

/* ---- one note for each cause ---- */

enum cause_kind { CAUSE_NAME, CAUSE_PAUSED_GROUP, CAUSE_UNREACHABLE_TARGET, CAUSE_STOPPED_COPY };

/* Why a row needs attention. The rotations of a topic have the cause of its name. */
struct cause {
    struct queue_row *row;
    enum cause_kind kind;
    char *rotation_of;
};

static enum cause_kind kind_of_cause(const struct group_report *group)
{
    const struct service_cursor_report cursor = group_report_as_cursor(group);

    if (group->condition == QUEUE_PAUSED && !group->is_of_queue) {
        return CAUSE_PAUSED_GROUP;
    }
    if (group->condition == QUEUE_STUCK && queue_kind_of(&cursor) == QUEUE_OF_COPY) {
        return group->copier_state == COPIER_UNREACHABLE ? CAUSE_UNREACHABLE_TARGET : CAUSE_STOPPED_COPY;
    }
    return CAUSE_NAME;
}

static const char *name_of(const struct cause *cause)
{
    return cause->rotation_of != nullptr ? cause->rotation_of : cause->row->topic;
}

/* 0 if one note is enough for both. */
static int compare_causes(const struct cause *left, const struct cause *right)
{
    int order = strcmp(left->row->group.name, right->row->group.name);

    order = order != 0 ? order : (int)left->kind - (int)right->kind;
    return order != 0 || left->kind != CAUSE_NAME ? order : strcmp(name_of(left), name_of(right));
}

/* The first row of a cause has the note. That is the present topic if it can be, whose commands cover its rotations. */
static int compare_for_notes(const void *a, const void *b)
{
    const struct cause *left = a;
    const struct cause *right = b;
    int order = compare_causes(left, right);

    order = order != 0 ? order : urgency_of(right->row) - urgency_of(left->row);
    order = order != 0 ? order : (left->rotation_of != nullptr) - (right->rotation_of != nullptr);
    return order != 0 ? order : strcmp(left->row->topic, right->row->topic);
}

static void join_note(struct queue_note *note, const struct cause *other)
{
    note->topic_count += other->kind != CAUSE_NAME;
    note->lag += other->row->note.lag;
    note->lag_ns = MAX(note->lag_ns, other->row->note.lag_ns);
    other->row->note.is_shown = false;
}

/* Without memory, each row keeps its own note. */
static void make_notes(struct service *log, struct queue_row *rows, size_t count)
{
    struct cause *causes = calloc(count, sizeof *causes);
    char base[WALRUS_NAME_MAX + 1];
    size_t cause_count = 0;
    size_t asked = 0;

    for (struct queue_row *row = rows; row < rows + count; row++) {
        const struct group_report *group = &row->group;

        row->note = (struct queue_note){group->cursor.damaged || queue_needs_attention(group->condition), 1,
                                        group->cursor.lag_entries, group->backlog.lag_ns};
        if (causes == nullptr || !row->note.is_shown || group->cursor.damaged) {
            continue;
        }
        struct cause *cause = &causes[cause_count++];
        *cause = (struct cause){row, kind_of_cause(group)};
        if (cause->kind == CAUSE_NAME && asked++ < NAMES_ASKED_MAX &&
            topic_is_rotation(log, READ_NO_WAIT, row->topic, base)) {
            cause->rotation_of = strdup(base);
        }
    }
    if (cause_count > 0) {
        qsort(causes, cause_count, sizeof *causes, compare_for_notes);
    }
    for (size_t i = 1, first = 0; i < cause_count; i++) {
        if (compare_causes(&causes[first], &causes[i]) == 0) {
            join_note(&causes[first].row->note, &causes[i]);
        } else {
            first = i;
        }
    }
    for (size_t i = 0; i < cause_count; i++) {
        free(causes[i].rotation_of);
    }
    free(causes);
}

/* ---- limits and progress ---- */

static void find_limit(struct service *log, struct queue_row *row)
{
    struct group_rules rules;
    char value[RULE_TEXT_MAX];

    if (job_rules_of_name(log, row->topic, row->group.name, RULE_BIT(GROUP_MAX_RUNNING) | RULE_BIT(GROUP_RATE), &rules,
                          READ_NO_WAIT, &(struct walrus_error){}) != WALRUS_OK ||
        (rules.max_running == 0 && rules.rate == 0)) {
        return;
    }
    const bool is_full = rules.max_running != 0 && row->group.running >= rules.max_running;
    const struct rule *rule = &group_rule_table.rows[is_full || rules.rate == 0 ? GROUP_MAX_RUNNING : GROUP_RATE];

    if (asprintf(&row->limit, "%s=%s", rule->name, rule_text(rule, &rules, value)) < 0) {
        row->limit = nullptr;
    }
}

/* Finds the first "40%", "2/5" or "2 of 5" that begins a word. The page may show no other part of a worker's text. */
static bool parse_percent(struct walrus_slice progress, uint32_t *percent)
{
    char text[WALRUS_DETAIL_MAX + 1];

    (void)snprintf(text, sizeof text, "%.*s", (int)progress.length,
                   progress.length > 0 ? (const char *)progress.data : "");
    for (char *at = text; *at != '\0'; at++) {
        if (!isdigit((unsigned char)*at) || (at > text && strchr(" ([:=", at[-1]) == nullptr)) {
            continue;
        }
        char *end = nullptr;
        const double done = strtod(at, &end);
        double whole = 0;

        if (*end == '%' || strncmp(end, " %", strlen(" %")) == 0) {
            whole = 100;
        } else if (*end == '/' || strncmp(end, " of ", strlen(" of ")) == 0) {
            whole = (double)strtoull(end + (*end == '/' ? 1 : strlen(" of ")), &end, 10);
        }
        /* A second slash makes it a date or a path. */
        if (whole > 0 && done <= whole && *end != '/') {
            *percent = (uint32_t)(done * 100 / whole);
            return true;
        }
    }
    return false;
}

struct progress_search {
    struct queue_row *row;
    uint32_t partition;
};

static void note_progress(const struct service_job *job, void *context)
{
    const struct progress_search *search = context;
    struct queue_row *row = search->row;
    uint32_t percent = 0;

    if (row->job_count < JOBS_OF_ROW_MAX && parse_percent(job->progress, &percent)) {
        row->jobs[row->job_count++] = (struct job_progress){job->sequence, search->partition, percent};
    }
}

static void find_progress(struct service *log, struct queue_row *row, size_t *asked)
{
    struct partitions found;
    struct walrus_error error;

    if (partitions_find(log, row->topic, &found, &error) != WALRUS_OK) {
        return;
    }
    for (uint32_t i = 0; i < found.count && row->job_count < JOBS_OF_ROW_MAX && *asked < DETAILS_ASKED_MAX; i++) {
        struct progress_search search = {row, found.is_directory ? i : UINT32_MAX};
        struct service_job_page page = {
            .states = WALRUS_JOB_HELD, .max_jobs = HELD_JOBS_READ_MAX, .visit = note_progress, .context = &search};
        struct service_topic *topic = nullptr;

        ++*asked;
        if (partitions_open(&found, i, 0, &topic, &error) == WALRUS_OK) {
            (void)service_jobs_list(topic, row->group.name, &page, &error);
        }
        service_topic_close(topic);
    }
}

void status_queues_complete(struct service *log, struct queue_row *rows, size_t count)
{
    if (count == 0) {
        return;
    }
    qsort(rows, count, sizeof *rows, compare_rows);
    make_notes(log, rows, count);
    for (size_t i = 0, asked = 0; i < count && asked < DETAILS_ASKED_MAX; i++) {
        const struct service_cursor_report cursor = group_report_as_cursor(&rows[i].group);

        if (rows[i].group.condition == QUEUE_LIMITED) {
            find_limit(log, &rows[i]);
            asked++;
        }
        if (cursor.queue.in_flight > 0 && queue_kind_of(&cursor) == QUEUE_OF_WORKERS) {
            find_progress(log, &rows[i], &asked);
        }
    }
}

void status_queues_free(struct queue_row *rows, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        free(rows[i].limit);
    }
    free(rows);
}

/* ---- JSON ---- */

static json_t *jobs_json(const struct queue_row *row)
{
    json_t *jobs = json_array();

    for (const struct job_progress *job = row->jobs; job < row->jobs + row->job_count; job++) {
        json_array_append_new(jobs, json_pack("{s:o, s:o, s:o}", "sequence", json_u64(job->sequence), "partition",
                                              job->partition != UINT32_MAX ? json_u64(job->partition) : json_null(),
                                              "percent", json_u64(job->percent)));
    }
    return jobs;
}

json_t *status_queue_json(const struct queue_row *row, const char *program)
{
    static const char *const kinds[] = {
        [QUEUE_OF_WORKERS] = "workers", [QUEUE_OF_KAFKA] = "Kafka", [QUEUE_OF_PIPE] = "pipe", [QUEUE_OF_COPY] = "copy"};
    const struct group_report *group = &row->group;
    struct service_cursor_report cursor = group_report_as_cursor(group);
    struct buffer reason = {0};
    struct buffer command = {0};
    struct figures figures;

    cursor.topic = row->topic;
    if (row->limit != nullptr) {
        buffer_printf(&reason, "jobs wait for %s, so more workers would not help", row->limit);
    } else {
        queue_explain(&reason, group->condition, &cursor);
    }
    if (group->cursor.damaged) {
        buffer_printf(&command, "%s group describe", program);
        advice_add_operand(&command, group->name);
    } else if (queue_needs_attention(group->condition)) {
        buffer_printf(&command, "%s", program);
        queue_advise(&command, group->condition, &cursor);
    }
    figures_from_queue(&figures, &cursor, group->condition);
    return json_with_figures(json_pack("{s:o, s:o, s:b, s:o, s:o, s:s, s:o, s:o, s:o}", "topic", json_name(row->topic),
                                       "group", json_name(group->name), "is_queue", (int)group->is_of_queue, "consumed",
                                       json_u64(row->consumed), "jumps", json_u64(group_report_jumps(group)), "kind",
                                       kinds[queue_kind_of(&cursor)], "reason", json_of_buffer(&reason), "command",
                                       json_of_buffer(&command), "jobs", jobs_json(row)),
                             &figures);
}

json_t *status_queue_note_json(const struct queue_row *row, const char *program)
{
    json_t *note = status_queue_json(row, program);

    (void)json_object_update_new(note, json_pack("{s:o, s:o, s:o}", "topics", json_u64(row->note.topic_count), "lag",
                                                 json_u64(row->note.lag), "lag_ns", json_u64(row->note.lag_ns)));
    return note;
}
