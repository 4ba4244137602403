#include "tools/report/top_rows.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "service/base/own_topic.h"

const char *const top_column_names[TOP_COLUMNS] = {
    [TOP_NAME] = "name",         [TOP_IN] = "in",     [TOP_BYTES] = "bytes", [TOP_OUT] = "out", [TOP_LAG] = "lag",
    [TOP_UNSYNCED] = "unsynced", [TOP_DISK] = "disk", [TOP_AGE] = "age", [TOP_WAITING] = "waiting",
    [TOP_CONDITION] = "condition",
};

bool top_column_parse(const char *text, enum top_column *column)
{
    for (unsigned i = 0; i < TOP_COLUMNS; i++) {
        if (strcasecmp(text, top_column_names[i]) == 0) {
            *column = (enum top_column)i;
            return true;
        }
    }
    return false;
}

/* Unlike strcasestr(), fnmatch() knows the case of letters beyond ASCII. */
static bool matches(const char *name, const struct top_order *order)
{
    char pattern[2 * sizeof(order->filter) + 2] = "*";
    char *end = pattern + 1;

    for (const char *at = order->filter; *at != '\0'; at++) {
        if (strchr("*?[\\", *at) != NULL)
            *end++ = '\\';
        *end++ = *at;
    }
    *end = '*';
    return order->filter[0] == '\0' || fnmatch(pattern, name, FNM_CASEFOLD) == 0;
}

static bool any_group_matches(const struct topic_report *report, const struct top_order *order)
{
    for (size_t i = 0; i < report->group_count; i++) {
        if (matches(report->groups[i].name, order))
            return true;
    }
    return false;
}

static struct top_row row_of_topic(const struct snapshot *before, const struct snapshot *now,
                                   const struct snapshot_topic *topic)
{
    const struct walrus_topic_info *info = &topic->report.info;
    const struct group_report *last = topic_report_last(&topic->report);
    struct top_row row = {.topic = topic};

    snapshot_topic_rates(before, now, topic, &row.rates);
    row.lag = last != NULL ? last->cursor.lag_entries : 0;
    row.queue = last;
    for (size_t i = 0; i < topic->report.group_count; i++) {
        const struct walrus_backlog_info *backlog = &topic->report.groups[i].backlog;

        row.lag_ns = backlog->lag_ns > row.lag_ns ? backlog->lag_ns : row.lag_ns;
        row.worst = topic->report.groups[i].condition > row.worst ? topic->report.groups[i].condition : row.worst;
        row.delayed += backlog->delayed_entries;
        row.waiting_for_key += topic->report.groups[i].schedule.waiting_for_key;
    }
    row.unsynced = info->next_sequence > info->durable_sequence ? info->next_sequence - info->durable_sequence : 0;
    return row;
}

static double value_of(const struct top_row *row, enum top_column column)
{
    switch (column) {
    case TOP_IN:
        return row->rates.entries;
    case TOP_BYTES:
        return row->rates.bytes;
    case TOP_OUT:
        return row->rates.consumed;
    case TOP_LAG:
        return (double)row->lag;
    case TOP_AGE:
        return (double)row->lag_ns;
    case TOP_UNSYNCED:
        return (double)row->unsynced;
    case TOP_DISK:
        return (double)row->topic->report.info.block_bytes;
    case TOP_WAITING:
        return (double)row->topic->report.space.waiting_bytes;
    case TOP_CONDITION:
        return row->worst;
    case TOP_NAME:
    case TOP_COLUMNS:
        break;
    }
    return 0;
}

static int compare(const void *a, const void *b, void *context)
{
    const struct top_order *order = context;
    const struct top_row *left = a;
    const struct top_row *right = b;
    double left_value = value_of(left, order->column);
    double right_value = value_of(right, order->column);
    int by = left_value > right_value ? -1 : left_value < right_value;

    if (by == 0)
        by = strcmp(left->topic->name, right->topic->name); /* the same place in each round */
    return order->reversed ? -by : by;
}

static void add_groups(const struct snapshot *before, const struct snapshot *now, const struct top_row *of,
                       bool adds_all, struct top_row *rows, size_t *count)
{
    for (size_t i = 0; i < of->topic->report.group_count; i++) {
        const struct group_report *group = &of->topic->report.groups[i];

        if (!adds_all && (group == of->queue || !queue_needs_attention(group->condition)))
            continue;
        rows[(*count)++] = (struct top_row){.topic = of->topic,
                                            .group = group,
                                            .rates.consumed = snapshot_group_rate(before, now, of->topic, group),
                                            .lag = group->cursor.lag_entries,
                                            .queue = group,
                                            .lag_ns = group->backlog.lag_ns,
                                            .delayed = group->backlog.delayed_entries,
                                            .waiting_for_key = group->schedule.waiting_for_key};
    }
}

size_t top_rows_make(const struct snapshot *before, const struct snapshot *now, const struct top_order *order,
                     struct top_row **rows)
{
    struct top_row *topics = calloc(now->topic_count + 1, sizeof(*topics));
    size_t topic_count = 0;
    size_t row_count = 0;
    size_t most;

    *rows = NULL;
    for (size_t i = 0; topics != NULL && i < now->topic_count; i++) {
        const struct snapshot_topic *topic = &now->topics[i];

        if (order->filter[0] == '\0' && is_own_topic(topic->name))
            continue;
        if (matches(topic->name, order) || any_group_matches(&topic->report, order))
            topics[topic_count++] = row_of_topic(before, now, topic);
    }
    if (topic_count > 0)
        qsort_r(topics, topic_count, sizeof(*topics), compare, (void *)order);
    most = topic_count;
    for (size_t i = 0; i < topic_count; i++)
        most += topics[i].topic->report.group_count;
    if (most > 0)
        *rows = calloc(most, sizeof(**rows));
    for (size_t i = 0; *rows != NULL && i < topic_count; i++) {
        (*rows)[row_count++] = topics[i];
        add_groups(before, now, &topics[i], order->groups, *rows, &row_count);
    }
    free(topics);
    return row_count;
}
