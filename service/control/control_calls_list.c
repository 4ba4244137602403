/* control_calls_list.c - what the control socket does for a request: what topics, groups and cursors there are. */
#include "service/control/control_server.h"
#include "service/control/control_session.h"

#define PART_BYTES ((size_t)256 << 10) /* a long list is sent in parts of about this size */

/* Non-zero ends the walk: the client is gone. */
static int list_item(struct control_session *session, const struct control_table *table, const void *item)
{
    if (session->reply.used >= PART_BYTES && !control_session_send_part(session)) {
        return 1;
    }
    control_put_struct(&session->reply, table, item);
    return session->reply.failed;
}

static int list_node(const struct walrus_node *node, void *context)
{
    return list_item(context, &control_node_table, node);
}

static int list_group(const struct walrus_group_info *group, void *context)
{
    return list_item(context, &control_group_info_table, group);
}

static int list_cursor(const struct walrus_cursor_info *cursor, void *context)
{
    return list_item(context, &control_cursor_info_table, cursor);
}

enum walrus_code control_call_topic_list(struct control_session *session, const struct control_request *request,
                                         struct walrus_error *error)
{
    (void)request;
    return walrus_list_topics(session->server->log, list_node, session, error);
}

enum walrus_code control_call_group_list(struct control_session *session, const struct control_request *request,
                                         struct walrus_error *error)
{
    (void)request;
    return walrus_group_list(session->server->log, list_group, session, error);
}

enum walrus_code control_call_cursor_list(struct control_session *session, const struct control_request *request,
                                          struct walrus_error *error)
{
    struct control_handle *topic = control_topic_of(session, request);
    return walrus_cursor_list(topic->topic, list_cursor, session, error);
}

/* A cursor of the report on a topic: behind a 1; a 0 ends the row of them. */
static int report_cursor(const struct walrus_cursor_info *cursor, void *context)
{
    struct control_session *session = context;
    control_put_number(&session->reply, 1);
    return list_cursor(cursor, session);
}

/* As topic_info and cursor_list; a 0 when there is no such topic (any more). */
static enum walrus_code report_topic(struct control_session *session, const char *name, struct walrus_error *error)
{
    struct walrus_topic *topic;
    struct walrus_topic_info info;
    enum walrus_code code = walrus_topic_open(session->server->log, name, 0, NULL, &topic, error);
    if (code == WALRUS_OK) {
        code = walrus_topic_info(topic, &info, error);
        if (code == WALRUS_OK) {
            control_put_number(&session->reply, 1);
            (void)list_item(session, &control_topic_info_table, &info);
            code = walrus_cursor_list(topic, report_cursor, session, error);
        }
        walrus_topic_close(topic);
    }
    if (code == WALRUS_OK || code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_TOPIC) {
        control_put_number(&session->reply, 0);
        code = WALRUS_OK;
    }
    return code;
}

enum walrus_code control_call_topic_reports(struct control_session *session, const struct control_request *request,
                                            struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    struct control_reader names = request->names;
    while (names.left > 0 && code == WALRUS_OK) {
        code = report_topic(session, control_get_text(&names), error);
    }
    return code;
}
