/* local_query.c - answers queries from the log of this process. */
#include "service/core/local.h"

#include <errno.h>
#include <string.h>
#include <sys/statvfs.h>

#include "service/core/last_consumers.h"

static enum walrus_code give_row(const struct query *query, enum walrus_code code, const void *row)
{
    if (code == WALRUS_OK)
        (void)query->visit(row, query->context);
    return code;
}

static enum walrus_code give_number(const struct query *query, uint64_t number)
{
    return give_row(query, WALRUS_OK, &number);
}

static int pass_node(const struct walrus_node *node, void *context)
{
    const struct query *query = context;
    return query->visit(node, query->context);
}

static int pass_deleted(const struct walrus_deleted_topic *topic, void *context)
{
    const struct query *query = context;
    return query->visit(topic, query->context);
}

static enum walrus_code give_space(struct service *service, const struct query *query, struct walrus_error *error)
{
    struct service_space space = {0};
    struct statvfs disk;
    if (service->directory_fd >= 0 && fstatvfs(service->directory_fd, &disk) == 0) {
        space.free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
        space.total_bytes = (uint64_t)disk.f_blocks * disk.f_frsize;
    }
    return give_row(query, walrus_undo_info(service->log, &space.undo, error), &space);
}

/* ---- reports ----------------------------------------------------------------------------------------------------- */

/* Succeeds with *topic NULL if the name is no topic: it may have been deleted since it was listed. */
static enum walrus_code open_if_topic(struct service *service, const char *name, struct walrus_topic **topic,
                                      struct walrus_error *error)
{
    struct walrus_error own;
    *topic = NULL;
    enum walrus_code code = walrus_topic_open(service->log, name, 0, NULL, topic, &own);
    if (code == WALRUS_OK || code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_NOT_NAMESPACE)
        return WALRUS_OK;
    if (error != NULL)
        *error = own;
    return code;
}

enum walrus_code local_topic_reports(struct service *service, char *const *names, size_t count,
                                     const struct service_report_reader *reader, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; i < count && code == WALRUS_OK; i++) {
        struct walrus_topic_info info;
        struct walrus_topic *topic;
        code = open_if_topic(service, names[i], &topic, error);
        if (topic == NULL)
            continue;
        code = walrus_topic_info(topic, &info, error);
        if (code == WALRUS_OK) {
            reader->topic(names[i], &info, reader->context);
            code = walrus_cursor_list(topic, reader->cursor, reader->context, error);
        }
        walrus_topic_close(topic);
    }
    return code;
}

struct report_walk {
    struct service *service;
    const struct query *query;
    struct walrus_error *error;
    struct service_cursor_report report;
    enum walrus_code code;
    bool ended;
};

static int report_cursor(const struct walrus_cursor_info *cursor, void *context)
{
    struct report_walk *walk = context;
    if (walk->query->name != NULL && strcmp(walk->query->name, cursor->group) != 0)
        return 0;
    walk->report.cursor = *cursor;
    walk->report.last_consumer = last_consumers_get(walk->service->last_consumers, walk->report.topic, cursor->group);
    walk->ended = walk->query->visit(&walk->report, walk->query->context) != 0;
    return walk->ended;
}

static enum walrus_code report_cursors(struct report_walk *walk, struct walrus_topic *topic)
{
    struct walrus_topic_info info;
    enum walrus_code code = walrus_topic_info(topic, &info, walk->error);
    if (code != WALRUS_OK)
        return code;
    walk->report.topic = walrus_topic_name(topic);
    walk->report.next_sequence = info.next_sequence;
    return walrus_cursor_list(topic, report_cursor, walk, walk->error);
}

static int report_node(const struct walrus_node *node, void *context)
{
    struct report_walk *walk = context;
    struct walrus_topic *topic;
    walk->code = open_if_topic(walk->service, node->name, &topic, walk->error);
    if (topic != NULL)
        walk->code = report_cursors(walk, topic);
    walrus_topic_close(topic);
    return walk->ended || walk->code != WALRUS_OK;
}

static enum walrus_code cursor_reports(struct service *service, const struct query *query, struct walrus_error *error)
{
    struct report_walk walk = {.service = service, .query = query, .error = error};
    if (query->topic != NULL)
        return report_cursors(&walk, query->topic->engine);
    enum walrus_code code = walrus_list_topics(service->log, report_node, &walk, error);
    return code != WALRUS_OK ? code : walk.code;
}

/* ---- all kinds --------------------------------------------------------------------------------------------------- */

enum walrus_code local_query(struct service *service, struct query *query, struct walrus_error *error)
{
    struct walrus_log *log = service->log;
    const uint64_t *numbers = query->numbers;
    struct walrus_node node;
    switch (query->kind) {
    case QUERY_LOOKUP:
        return give_row(query, walrus_lookup(log, query->name, &node, error), &node);
    case QUERY_LIST:
        return query->name != NULL ? walrus_list(log, query->name, pass_node, query, error)
                                   : walrus_list_topics(log, pass_node, query, error);
    case QUERY_STREAM_AFTER:
        if (query->topic == NULL)
            break;
        return give_number(query, walrus_stream_after(query->topic->engine, numbers[0], numbers[1]));
    case QUERY_STREAM_GONE:
        if (query->topic == NULL)
            break;
        return give_number(query, walrus_stream_gone(query->topic->engine, numbers[0], numbers[1]));
    case QUERY_CURSOR_REPORTS:
        return cursor_reports(service, query, error);
    case QUERY_SPACE:
        return give_space(service, query, error);
    case QUERY_DELETED:
        return walrus_deleted_list(log, pass_deleted, query, error);
    case QUERY_RELEASE_MEMORY:
        walrus_log_release_memory(log);
        return WALRUS_OK;
    case QUERY_KIND_END:
        break;
    }
    return service_fail(error, WALRUS_E_INVALID, EINVAL, "query %d is unknown or lacks an argument", (int)query->kind);
}
