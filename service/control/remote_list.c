/*
 * remote_list.c - the lists, reports and queries of the remote back end.
 *
 * Each takes the whole reply away from the connection before it calls a visitor, so the visitor may make further calls.
 */
#include "service/control/remote_calls.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "service/control/control_rows.h"

struct rows {
    struct control_reader reader;
    uint8_t *body;
    enum walrus_code code;
};

/* Sends the request that has been written. After a failure there are no rows. rows_end() must follow. */
static struct rows rows_ask(struct connection *remote, enum control_call call, struct walrus_error *error)
{
    struct rows rows = {.code = connection_call(remote, call, NULL, 0, error)};
    if (rows.code == WALRUS_OK)
        rows.body = connection_take_reply(remote, &rows.reader);
    return rows;
}

static bool rows_next(struct rows *rows, const struct control_table *table, void *row)
{
    if (rows->reader.left == 0)
        return false;
    control_get_struct(&rows->reader, table, row);
    return !rows->reader.failed;
}

static enum walrus_code rows_end(struct rows *rows, struct walrus_error *error)
{
    free(rows->body);
    if (rows->code == WALRUS_OK && rows->reader.failed)
        return service_fail(error, WALRUS_E_IO, EPROTO, "the daemon sent a malformed list");
    return rows->code;
}

enum walrus_code remote_group_list(struct service *service, service_group_visitor *visit, void *context,
                                   struct walrus_error *error)
{
    struct walrus_group_info group;
    connection_begin(service->own);
    struct rows rows = rows_ask(service->own, CONTROL_GROUP_LIST, error);
    while (rows_next(&rows, &control_group_info_table, &group) && visit(&group, context) == 0) {
    }
    return rows_end(&rows, error);
}

enum walrus_code remote_cursor_list(struct service_topic *topic, service_cursor_visitor *visit, void *context,
                                    struct walrus_error *error)
{
    struct walrus_cursor_info cursor;
    control_put_number(connection_begin(topic->service->own), topic->number);
    struct rows rows = rows_ask(topic->service->own, CONTROL_CURSOR_LIST, error);
    while (rows_next(&rows, &control_cursor_info_table, &cursor) && visit(&cursor, context) == 0) {
    }
    return rows_end(&rows, error);
}

/* An older daemon sends only the cursor's own statistics. */
static bool next_report(struct rows *rows, bool is_full, struct service_cursor_report *report)
{
    if (is_full)
        return rows_next(rows, control_row_table(QUERY_CURSOR_REPORTS), report);
    bool found = rows_next(rows, &control_cursor_info_table, &report->cursor);
    report->queue.in_flight = report->cursor.taken_entries;
    return found;
}

enum walrus_code remote_topic_reports(struct service *service, char *const *names, size_t count,
                                      const struct service_report_reader *reader, struct walrus_error *error)
{
    struct control_writer *request = connection_begin(service->own);
    bool is_full = connection_knows(service->own, CONTROL_FULL_REPORTS);
    struct walrus_topic_info info;
    for (size_t i = 0; i < count; i++)
        control_put_text(request, names[i]);
    struct rows rows = rows_ask(service->own, is_full ? CONTROL_FULL_REPORTS : CONTROL_TOPIC_REPORTS, error);
    for (size_t i = 0; i < count && rows.code == WALRUS_OK; i++) {
        if (!control_get_flag(&rows.reader) || !rows_next(&rows, &control_topic_info_table, &info))
            continue;
        struct service_cursor_report report = {.topic = names[i], .next_sequence = info.next_sequence};
        bool wants_more = true;
        reader->topic(names[i], &info, reader->context);
        while (control_get_flag(&rows.reader) && next_report(&rows, is_full, &report))
            wants_more = wants_more && service_give_report(reader, &report) == 0;
    }
    return rows_end(&rows, error);
}

/* ---- cursor reports from a daemon without CONTROL_QUERY ---------------------------------------------------------- */

struct old_reports {
    const struct query *query;
    bool ended;
};

static void ignore_topic(const char *name, const struct walrus_topic_info *info, void *context)
{
    (void)name;
    (void)info;
    (void)context;
}

static int filter_report(const struct service_cursor_report *report, void *context)
{
    struct old_reports *old = context;
    if (!old->ended && (old->query->name == NULL || strcmp(old->query->name, report->cursor.group) == 0))
        old->ended = old->query->visit(report, old->query->context) != 0;
    return old->ended;
}

static enum walrus_code old_cursor_reports(struct service *service, const struct query *query,
                                           struct walrus_error *error)
{
    struct old_reports old = {.query = query};
    const struct service_report_reader reader = {.topic = ignore_topic, .report = filter_report, .context = &old};
    struct walrus_node node;
    size_t count = 0;
    if (query->topic != NULL)
        return remote_topic_reports(service, (char *const[]){(char *)query->topic->name}, 1, &reader, error);
    connection_begin(service->own);
    struct rows rows = rows_ask(service->own, CONTROL_TOPIC_LIST, error);
    char **names = calloc(rows.reader.left / 8 + 1, sizeof *names); /* each row has at least its length */
    while (names != NULL && rows_next(&rows, &control_node_table, &node))
        names[count++] = (char *)node.name;
    if (rows.code == WALRUS_OK)
        rows.code = names != NULL ? remote_topic_reports(service, names, count, &reader, error)
                                  : service_fail_memory(error, "list cursors");
    free((void *)names);
    return rows_end(&rows, error);
}

/* ---- queries ----------------------------------------------------------------------------------------------------- */

enum walrus_code remote_query(struct service *service, struct query *query, struct walrus_error *error)
{
    struct connection *remote = service->own;
    const struct control_table *table = control_row_table(query->kind);
    union control_row row;
    if (query->kind == QUERY_CURSOR_REPORTS && !connection_knows(remote, CONTROL_QUERY))
        return old_cursor_reports(service, query, error);
    struct control_writer *request = connection_begin(remote);
    bool lists_topics = query->kind == QUERY_LIST && query->name == NULL; /* every daemon can do that */
    if (!lists_topics) {
        control_put_number(request, query->kind);
        control_put_number(request, query->topic != NULL ? query->topic->number : 0);
        control_put_number(request, query->cursor != NULL ? query->cursor->number : 0);
        control_put_number(request, query->name != NULL);
        if (query->name != NULL)
            control_put_text(request, query->name);
        control_put_number(request, query->numbers[0]);
        control_put_number(request, query->numbers[1]);
    }
    struct rows rows = rows_ask(remote, lists_topics ? CONTROL_TOPIC_LIST : CONTROL_QUERY, error);
    while (table != NULL && rows_next(&rows, table, &row) && query->visit(&row, query->context) == 0) {
    }
    return rows_end(&rows, error);
}
