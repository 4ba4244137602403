/* control_calls_list.c - what the control socket does for a request: what topics, groups and cursors there are. */
#include "service/control/control_rows.h"
#include "service/control/control_session.h"

#define PART_BYTES ((size_t)256 << 10) /* a long list is sent in parts of about this size */

int control_list_item(struct control_session *session, const struct control_table *table, const void *item)
{
    /* A replica cannot replace its log during a listing, so there it must not wait for the client. */
    if (session->reply.used >= PART_BYTES && !service_lookups_wait(session->server->service) &&
        !control_session_send_part(session)) {
        return 1;
    }
    control_put_struct(&session->reply, table, item);
    return session->reply.failed;
}

static int list_node(const struct walrus_node *node, void *context)
{
    return control_list_item(context, &control_node_table, node);
}

static int list_group(const struct walrus_group_info *group, void *context)
{
    return control_list_item(context, &control_group_info_table, group);
}

static int list_cursor(const struct walrus_cursor_info *cursor, void *context)
{
    return control_list_item(context, &control_cursor_info_table, cursor);
}

enum walrus_code control_call_topic_list(struct control_session *session, const struct control_request *request,
                                         struct walrus_error *error)
{
    (void)request;
    return service_list_topics(session->server->service, list_node, session, error);
}

enum walrus_code control_call_group_list(struct control_session *session, const struct control_request *request,
                                         struct walrus_error *error)
{
    (void)request;
    return service_group_list(session->server->service, list_group, session, error);
}

enum walrus_code control_call_cursor_list(struct control_session *session, const struct control_request *request,
                                          struct walrus_error *error)
{
    struct control_handle *topic = control_topic_of(session, request);
    return service_cursor_list(topic->topic, list_cursor, session, error);
}

/* A cursor of the report on a topic: behind a 1; a 0 ends the row of them. */
static int report_cursor(const struct walrus_cursor_info *cursor, void *context)
{
    struct control_session *session = context;
    control_put_number(&session->reply, 1);
    return list_cursor(cursor, session);
}

static void report_topic(const char *name, const struct walrus_topic_info *info, void *context)
{
    struct control_session *session = context;
    (void)name;
    control_put_number(&session->reply, 1);
    (void)control_list_item(session, &control_topic_info_table, info);
}

static int report_fully(const struct service_cursor_report *report, void *context)
{
    struct control_session *session = context;
    control_put_number(&session->reply, 1);
    return control_list_item(session, control_row_table(QUERY_CURSOR_REPORTS), report);
}

static enum walrus_code report_topics(struct control_session *session, const struct control_request *request,
                                      service_report_visitor *report, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    const struct service_report_reader reader = {report_topic, report_cursor, session, report};
    struct control_reader names = request->names;
    bool may_wait = service_thread_may_wait(true);
    while (names.left > 0 && code == WALRUS_OK) {
        char *name = (char *)control_get_text(&names);
        code = service_topic_reports(session->server->service, &name, 1, &reader, error);
        control_put_number(&session->reply, 0); /* ends the cursors, or stands for a topic that is not there */
        (void)service_thread_may_wait(false);   /* one barrier serves all names */
    }
    (void)service_thread_may_wait(may_wait);
    return code;
}

enum walrus_code control_call_topic_reports(struct control_session *session, const struct control_request *request,
                                            struct walrus_error *error)
{
    return report_topics(session, request, NULL, error);
}

enum walrus_code control_call_full_reports(struct control_session *session, const struct control_request *request,
                                           struct walrus_error *error)
{
    return report_topics(session, request, report_fully, error);
}
