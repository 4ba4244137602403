/* service_query.c - the calls of service.h that are queries (query.h). */
#include "service/core/backend.h"

#include <errno.h>
#include <string.h>

static enum walrus_code ask(struct service *service, struct query *query, struct walrus_error *error)
{
    return service->backend->reads->query(service, query, error);
}

enum walrus_code service_query(struct service *service, struct query *query, struct walrus_error *error)
{
    enum walrus_code code = service_barrier(service, BARRIER_NAMES, error);
    return code == WALRUS_OK ? ask(service, query, error) : code;
}

/* ---- one row ----------------------------------------------------------------------------------------------------- */

struct row_copy {
    void *to;
    size_t bytes;
};

static int copy_row(const void *row, void *context)
{
    const struct row_copy *copy = context;
    memcpy(copy->to, row, copy->bytes);
    return 1;
}

enum walrus_code service_query_row(struct service *service, struct query query, void *row, size_t bytes,
                                   struct walrus_error *error)
{
    struct row_copy copy = {.to = row, .bytes = bytes};
    query.visit = copy_row;
    query.context = &copy;
    return ask(service, &query, error);
}

enum walrus_code service_lookup(struct service *service, const char *name, struct walrus_node *node,
                                struct walrus_error *error)
{
    enum walrus_code code = service_barrier(service, BARRIER_NAMES, error);
    if (code == WALRUS_OK)
        code =
            service_query_row(service, (struct query){.kind = QUERY_LOOKUP, .name = name}, node, sizeof *node, error);
    if (code == WALRUS_OK)
        node->name = NULL;
    return code;
}

/* These two cannot fail. If a daemon cannot be asked, they answer as for a topic without repairs. */
uint64_t service_stream_after(const struct service_topic *topic, uint64_t offset, uint64_t bytes)
{
    const struct query query = {.kind = QUERY_STREAM_AFTER, .topic = topic, .numbers = {offset, bytes}};
    uint64_t after = offset + bytes;
    (void)service_query_row(topic->service, query, &after, sizeof after, NULL);
    return after;
}

uint64_t service_stream_gone(const struct service_topic *topic, uint64_t from, uint64_t to)
{
    const struct query query = {.kind = QUERY_STREAM_GONE, .topic = topic, .numbers = {from, to}};
    uint64_t gone = 0;
    (void)service_query_row(topic->service, query, &gone, sizeof gone, NULL);
    return gone;
}

enum walrus_code service_space_info(struct service *service, struct service_space *space, struct walrus_error *error)
{
    enum walrus_code code = service_barrier(service, BARRIER_FIGURES, error);
    return code == WALRUS_OK
               ? service_query_row(service, (struct query){.kind = QUERY_SPACE}, space, sizeof *space, error)
               : code;
}

enum walrus_code service_undo_info(struct service *service, struct walrus_undo_info *info, struct walrus_error *error)
{
    struct service_space space = {0};
    enum walrus_code code = service_space_info(service, &space, error);
    if (code == WALRUS_OK)
        *info = space.undo;
    return code;
}

void service_log_release_memory(struct service *service)
{
    (void)service_query_row(service, (struct query){.kind = QUERY_RELEASE_MEMORY}, NULL, 0, NULL);
}

/* ---- many rows --------------------------------------------------------------------------------------------------- */

/* The caller's visitor, of which one is set. */
struct typed_visitor {
    service_node_visitor *node;
    service_deleted_visitor *deleted;
    service_report_visitor *report;
    void *context;
};

static int visit_typed(const void *row, void *context)
{
    const struct typed_visitor *visitor = context;
    if (visitor->node != NULL)
        return visitor->node(row, visitor->context);
    if (visitor->deleted != NULL)
        return visitor->deleted(row, visitor->context);
    return visitor->report(row, visitor->context);
}

static enum walrus_code ask_rows(struct service *service, struct query query, struct typed_visitor visitor,
                                 struct walrus_error *error)
{
    if (visitor.node == NULL && visitor.deleted == NULL && visitor.report == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot list: no visitor given");
    query.visit = visit_typed;
    query.context = &visitor;
    return service_query(service, &query, error);
}

enum walrus_code service_list(struct service *service, const char *name_space, service_node_visitor *visit,
                              void *context, struct walrus_error *error)
{
    if (name_space == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot list: no namespace given");
    return ask_rows(service, (struct query){.kind = QUERY_LIST, .name = name_space},
                    (struct typed_visitor){.node = visit, .context = context}, error);
}

enum walrus_code service_list_topics(struct service *service, service_node_visitor *visit, void *context,
                                     struct walrus_error *error)
{
    return ask_rows(service, (struct query){.kind = QUERY_LIST},
                    (struct typed_visitor){.node = visit, .context = context}, error);
}

enum walrus_code service_deleted_list(struct service *service, service_deleted_visitor *visit, void *context,
                                      struct walrus_error *error)
{
    return ask_rows(service, (struct query){.kind = QUERY_DELETED},
                    (struct typed_visitor){.deleted = visit, .context = context}, error);
}

enum walrus_code service_cursor_reports(struct service *service, const char *group, service_report_visitor *visit,
                                        void *context, struct walrus_error *error)
{
    return ask_rows(service, (struct query){.kind = QUERY_CURSOR_REPORTS, .name = group},
                    (struct typed_visitor){.report = visit, .context = context}, error);
}

enum walrus_code service_topic_cursor_reports(struct service_topic *topic, service_report_visitor *visit, void *context,
                                              struct walrus_error *error)
{
    return ask_rows(topic->service, (struct query){.kind = QUERY_CURSOR_REPORTS, .topic = topic},
                    (struct typed_visitor){.report = visit, .context = context}, error);
}
