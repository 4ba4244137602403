/* service_read.c - the calls of service.h that change nothing: the barrier where one is due, then the back end. */
#include "service/core/backend.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static _Thread_local bool must_not_wait;

bool service_thread_may_wait(bool may_wait)
{
    bool before = !must_not_wait;
    must_not_wait = !may_wait;
    return before;
}

bool service_lookups_wait(const struct service *service)
{
    return service->backend->barrier != NULL;
}

enum walrus_code service_barrier(struct service *service, enum barrier_reason reason, struct walrus_error *error)
{
    if (service->backend->barrier == NULL || must_not_wait)
        return WALRUS_OK;
    return service->backend->barrier(service, reason, error);
}

/*
 * A listing has one barrier. Reads that its visitor makes need none, and one would wait for the back end while the
 * listing keeps it from replacing the log.
 */
static enum walrus_code begin_listing(struct service *service, bool *may_wait, struct walrus_error *error)
{
    enum walrus_code code = service_barrier(service, BARRIER_NAMES, error);
    *may_wait = service_thread_may_wait(false);
    return code;
}

static enum walrus_code end_listing(bool may_wait, enum walrus_code code)
{
    (void)service_thread_may_wait(may_wait);
    return code;
}

static const struct service_reads *reads_of(const struct service *service)
{
    return service->backend->reads;
}

enum walrus_code service_log_info(struct service *service, struct walrus_log_info *info, struct walrus_error *error)
{
    enum walrus_code code = service_barrier(service, BARRIER_FIGURES, error);
    return code == WALRUS_OK ? reads_of(service)->log_info(service, info, error) : code;
}

/* ---- groups ------------------------------------------------------------------------------------------------------ */

enum walrus_code service_group_find(struct service *service, const char *group, struct walrus_group_info *info,
                                    struct walrus_error *error)
{
    if (group == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot find a group: no name given");
    enum walrus_code code = service_barrier(service, BARRIER_NAMES, error);
    return code == WALRUS_OK ? reads_of(service)->group_find(service, group, info, error) : code;
}

enum walrus_code service_group_list(struct service *service, service_group_visitor *visit, void *context,
                                    struct walrus_error *error)
{
    bool may_wait;
    enum walrus_code code = begin_listing(service, &may_wait, error);
    return end_listing(may_wait,
                       code == WALRUS_OK ? reads_of(service)->group_list(service, visit, context, error) : code);
}

/* ---- topics ------------------------------------------------------------------------------------------------------ */

void service_topic_close(struct service_topic *topic)
{
    if (topic != NULL)
        reads_of(topic->service)->topic_close(topic);
}

const char *service_topic_name(const struct service_topic *topic)
{
    return topic->name;
}

uint64_t service_topic_id(const struct service_topic *topic)
{
    return topic->id;
}

enum walrus_code service_topic_info(struct service_topic *topic, struct walrus_topic_info *info,
                                    struct walrus_error *error)
{
    enum walrus_code code = service_barrier(topic->service, BARRIER_FIGURES, error);
    return code == WALRUS_OK ? reads_of(topic->service)->topic_info(topic, info, error) : code;
}

enum walrus_code service_topic_wait(struct service_topic *topic, uint64_t sequence, uint32_t timeout_ms,
                                    struct walrus_error *error)
{
    return reads_of(topic->service)->topic_wait(topic, sequence, timeout_ms, error);
}

enum walrus_code service_watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                      struct service_watch **watch, struct walrus_error *error)
{
    if (wake == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot watch a topic: no function given");
    struct service_watch *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "watch a topic");
    made->service = topic->service;
    enum walrus_code code = reads_of(topic->service)->watch_create(topic, wake, context, &made->own, error);
    if (code == WALRUS_OK)
        *watch = made;
    else
        free(made);
    return code;
}

void service_watch_destroy(struct service_watch *watch)
{
    if (watch != NULL)
        reads_of(watch->service)->watch_destroy(watch->own);
    free(watch);
}

/* ---- by position ------------------------------------------------------------------------------------------------- */

enum walrus_code service_seek_sequence(struct service_topic *topic, uint64_t sequence, struct walrus_position *position,
                                       struct walrus_error *error)
{
    return reads_of(topic->service)->seek(topic, SEEK_BY_SEQUENCE, sequence, position, error);
}

enum walrus_code service_seek_offset(struct service_topic *topic, uint64_t offset, struct walrus_position *position,
                                     struct walrus_error *error)
{
    return reads_of(topic->service)->seek(topic, SEEK_BY_OFFSET, offset, position, error);
}

enum walrus_code service_seek_time(struct service_topic *topic, uint64_t time_ns, struct walrus_position *position,
                                   struct walrus_error *error)
{
    return reads_of(topic->service)->seek(topic, SEEK_BY_TIME, time_ns, position, error);
}

enum walrus_code service_read_entries(struct service_topic *topic, struct walrus_position *position,
                                      const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                      struct walrus_error *error)
{
    return reads_of(topic->service)->read_entries(topic, position, limits, entries, error);
}

enum walrus_code service_skip_damage(struct service_topic *topic, struct walrus_position *position,
                                     uint64_t *skipped_entries, struct walrus_error *error)
{
    return reads_of(topic->service)->skip_damage(topic, position, skipped_entries, error);
}

enum walrus_code service_read_stream(struct service_topic *topic, struct walrus_position *position, uint64_t offset,
                                     void *buffer, size_t size, size_t *got, struct walrus_error *error)
{
    return reads_of(topic->service)->read_stream(topic, position, offset, buffer, size, got, false, error);
}

enum walrus_code service_read_stream_cached(struct service_topic *topic, struct walrus_position *position,
                                            uint64_t offset, void *buffer, size_t size, size_t *got,
                                            struct walrus_error *error)
{
    return reads_of(topic->service)->read_stream(topic, position, offset, buffer, size, got, true, error);
}

/* ---- cursors and reports ----------------------------------------------------------------------------------------- */

enum walrus_code service_cursor_get(struct service_cursor *cursor, uint64_t *sequence, struct walrus_error *error)
{
    enum walrus_code code = service_barrier(cursor->service, BARRIER_FIGURES, error);
    return code == WALRUS_OK ? reads_of(cursor->service)->cursor_get(cursor, sequence, error) : code;
}

enum walrus_code service_cursor_list(struct service_topic *topic, service_cursor_visitor *visit, void *context,
                                     struct walrus_error *error)
{
    bool may_wait;
    enum walrus_code code = begin_listing(topic->service, &may_wait, error);
    return end_listing(may_wait,
                       code == WALRUS_OK ? reads_of(topic->service)->cursor_list(topic, visit, context, error) : code);
}

enum walrus_code service_topic_reports(struct service *service, char *const *names, size_t count,
                                       const struct service_report_reader *reader, struct walrus_error *error)
{
    bool may_wait;
    enum walrus_code code = begin_listing(service, &may_wait, error);
    return end_listing(
        may_wait, code == WALRUS_OK ? reads_of(service)->topic_reports(service, names, count, reader, error) : code);
}

/* ---- queries ----------------------------------------------------------------------------------------------------- */

static enum walrus_code ask(struct service *service, struct query *query, struct walrus_error *error)
{
    return service->backend->reads->query(service, query, error);
}

enum walrus_code service_query(struct service *service, struct query *query, struct walrus_error *error)
{
    bool may_wait;
    enum walrus_code code = begin_listing(service, &may_wait, error);
    return end_listing(may_wait, code == WALRUS_OK ? ask(service, query, error) : code);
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
