/*
 * service_read.c - the calls of service.h that change nothing: each builds one query and has the back end answer.
 *
 * With the local back end, the most frequent reads call the engine directly. A query would add 3 to 12 % to them.
 */
#include "service/core/backend.h"
#include "service/core/excerpts.h"

#include <errno.h>
#include <stdlib.h>

bool service_lookups_wait(const struct service *service)
{
    return service->backend->barrier != NULL || service->backend->forwards_reads;
}

enum walrus_code service_barrier(struct service *service, enum barrier_reason reason, struct walrus_error *error)
{
    if (service->backend->barrier == NULL || reason == BARRIER_NONE)
        return WALRUS_OK;
    return service->backend->barrier(service, reason, error);
}

static enum walrus_code ask_backend(struct service *service, struct query *query, struct walrus_error *error)
{
    if (query->kind == QUERY_LINES && !service->joins_lines)
        query->kind = QUERY_ENTRIES;
    return service->backend->reads->query(service, query, error);
}

__attribute__((noinline)) enum walrus_code service_query_after(struct service *service, enum barrier_reason reason,
                                                               struct query *query, struct walrus_error *error)
{
    enum barrier_reason asked = query->freshness;
    enum walrus_code code = service_barrier(service, reason, error);
    query->freshness = reason;
    if (code == WALRUS_OK)
        code = ask_backend(service, query, error);
    query->freshness = asked;
    return code;
}

static enum barrier_reason barrier_for(const struct query *query, enum read_mode mode)
{
    if (mode != READ_FRESH)
        return BARRIER_NONE;
    if (query->freshness != BARRIER_NONE)
        return query->freshness;
    return operation_of(READ_OPERATION(query->kind))->barrier;
}

enum walrus_code service_query(struct service *service, struct query *query, enum read_mode mode,
                               struct walrus_error *error)
{
    if (!service_lookups_wait(service))
        return ask_backend(service, query, error);
    query->may_block = mode != READ_NO_WAIT;
    return service_query_after(service, barrier_for(query, mode), query, error);
}

/* ---- the log, names and groups ----------------------------------------------------------------------------------- */

enum walrus_code service_log_info_with(struct service *service, struct walrus_log_info *info, enum read_mode mode,
                                       struct walrus_error *error)
{
    return service_query(service, &(struct query){QUERY_LOG_INFO, .row = info}, mode, error);
}

enum walrus_code service_log_info(struct service *service, struct walrus_log_info *info, struct walrus_error *error)
{
    return service_log_info_with(service, info, READ_FRESH, error);
}

enum walrus_code service_space_info_with(struct service *service, struct service_space *space, enum read_mode mode,
                                         struct walrus_error *error)
{
    return service_query(service, &(struct query){QUERY_SPACE, .row = space}, mode, error);
}

enum walrus_code service_space_info(struct service *service, struct service_space *space, struct walrus_error *error)
{
    return service_space_info_with(service, space, READ_FRESH, error);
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
    (void)service_query(service, &(struct query){QUERY_RELEASE_MEMORY}, READ_FRESH, NULL);
}

enum walrus_code service_lookup_with(struct service *service, const char *name, struct walrus_node *node,
                                     enum read_mode mode, struct walrus_error *error)
{
    enum walrus_code code =
        service_query(service, &(struct query){QUERY_LOOKUP, .name = name, .row = node}, mode, error);
    if (code == WALRUS_OK)
        node->name = NULL; /* it may point into a reply */
    return code;
}

enum walrus_code service_lookup(struct service *service, const char *name, struct walrus_node *node,
                                struct walrus_error *error)
{
    return service_lookup_with(service, name, node, READ_FRESH, error);
}

enum walrus_code service_group_find_with(struct service *service, const char *group, struct walrus_group_info *info,
                                         enum read_mode mode, struct walrus_error *error)
{
    if (group == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot find a group: no name given");
    enum walrus_code code =
        service_query(service, &(struct query){QUERY_GROUP_FIND, .name = group, .row = info}, mode, error);
    if (code == WALRUS_OK)
        info->name = NULL; /* it may point into a reply */
    return code;
}

enum walrus_code service_group_find(struct service *service, const char *group, struct walrus_group_info *info,
                                    struct walrus_error *error)
{
    return service_group_find_with(service, group, info, READ_FRESH, error);
}

enum walrus_code service_group_get_queue_with(struct service *service, const char *group,
                                              struct walrus_queue_settings *settings, enum read_mode mode,
                                              struct walrus_error *error)
{
    return service_query(service, &(struct query){QUERY_GROUP_QUEUE, .name = group, .row = settings}, mode, error);
}

enum walrus_code service_group_get_queue(struct service *service, const char *group,
                                         struct walrus_queue_settings *settings, struct walrus_error *error)
{
    return service_group_get_queue_with(service, group, settings, READ_FRESH, error);
}

/* ---- topics ------------------------------------------------------------------------------------------------------ */

void service_topic_close(struct service_topic *topic)
{
    if (topic != NULL)
        topic->service->backend->reads->topic_close(topic);
}

void service_topic_linger(struct service_topic *topic, enum walrus_linger linger)
{
    if (topic->linger != linger && topic->service->backend->reads->topic_linger != NULL)
        topic->service->backend->reads->topic_linger(topic, linger);
}

const char *service_topic_name(const struct service_topic *topic)
{
    return topic->name;
}

uint64_t service_topic_id(const struct service_topic *topic)
{
    return topic->id;
}

enum walrus_code service_topic_info_with(struct service_topic *topic, struct walrus_topic_info *info,
                                         enum read_mode mode, struct walrus_error *error)
{
    if (topic->service->backend->applies_inline)
        return walrus_topic_info(topic->engine, info, error);
    return service_query(topic->service, &(struct query){QUERY_TOPIC_INFO, .topic = topic, .row = info}, mode, error);
}

enum walrus_code service_topic_info(struct service_topic *topic, struct walrus_topic_info *info,
                                    struct walrus_error *error)
{
    return service_topic_info_with(topic, info, READ_FRESH, error);
}

enum walrus_code service_topic_get_extras_with(struct service_topic *topic, struct walrus_topic_extras *extras,
                                               enum read_mode mode, struct walrus_error *error)
{
    struct query query = {QUERY_TOPIC_EXTRAS, .topic = topic, .row = extras};
    return service_query(topic->service, &query, mode, error);
}

enum walrus_code service_topic_get_extras(struct service_topic *topic, struct walrus_topic_extras *extras,
                                          struct walrus_error *error)
{
    return service_topic_get_extras_with(topic, extras, READ_FRESH, error);
}

enum walrus_code service_topic_wait(struct service_topic *topic, uint64_t sequence, uint32_t timeout_ms,
                                    struct walrus_error *error)
{
    struct query wait = {QUERY_TOPIC_WAIT, .topic = topic, .start = sequence, .timeout_ms = timeout_ms};
    return service_query(topic->service, &wait, READ_FRESH, error);
}

enum walrus_code service_watch_job(struct service_topic *topic, const struct walrus_awaited_job *job,
                                   void (*wake)(void *context), void *context, struct service_watch **watch,
                                   struct walrus_error *error)
{
    const struct service_reads *reads = topic->service->backend->reads;
    if (wake == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot watch a topic: no function given");
    if (job != nullptr && reads->watch_job == nullptr)
        return service_fail(error, WALRUS_E_INVALID, EOPNOTSUPP, "cannot watch a job of a remote log");
    struct service_watch *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "watch a topic");
    made->service = topic->service;
    enum walrus_code code = job != nullptr ? reads->watch_job(topic, job, wake, context, &made->own, error)
                                           : reads->watch_create(topic, wake, context, &made->own, error);
    if (code == WALRUS_OK)
        *watch = made;
    else
        free(made);
    return code;
}

enum walrus_code service_watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                      struct service_watch **watch, struct walrus_error *error)
{
    return service_watch_job(topic, nullptr, wake, context, watch, error);
}

void service_watch_destroy(struct service_watch *watch)
{
    if (watch != NULL)
        watch->service->backend->reads->watch_destroy(watch->own);
    free(watch);
}

/* ---- by position ------------------------------------------------------------------------------------------------- */

static enum walrus_code seek(struct service_topic *topic, enum query_kind kind, uint64_t start,
                             struct walrus_position *position, enum read_mode mode, struct walrus_error *error)
{
    struct query query = {kind, .topic = topic, .start = start, .position = position};
    return service_query(topic->service, &query, mode, error);
}

enum walrus_code service_seek_sequence_with(struct service_topic *topic, uint64_t sequence,
                                            struct walrus_position *position, enum read_mode mode,
                                            struct walrus_error *error)
{
    return seek(topic, QUERY_SEEK_SEQUENCE, sequence, position, mode, error);
}

enum walrus_code service_seek_sequence(struct service_topic *topic, uint64_t sequence, struct walrus_position *position,
                                       struct walrus_error *error)
{
    return service_seek_sequence_with(topic, sequence, position, READ_FRESH, error);
}

enum walrus_code service_seek_offset(struct service_topic *topic, uint64_t offset, struct walrus_position *position,
                                     struct walrus_error *error)
{
    return seek(topic, QUERY_SEEK_OFFSET, offset, position, READ_FRESH, error);
}

enum walrus_code service_seek_time(struct service_topic *topic, uint64_t time_ns, struct walrus_position *position,
                                   struct walrus_error *error)
{
    return seek(topic, QUERY_SEEK_TIME, time_ns, position, READ_FRESH, error);
}

enum walrus_code service_read_entries_with(struct service_topic *topic, struct walrus_position *position,
                                           const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                           enum read_mode mode, struct walrus_error *error)
{
    if (topic->service->backend->applies_inline)
        return walrus_read_entries(topic->engine, position, limits, entries, error);
    struct query read = {QUERY_ENTRIES, .topic = topic, .position = position, .limits = limits, .entries = entries};
    return service_query(topic->service, &read, mode, error);
}

enum walrus_code service_read_entries(struct service_topic *topic, struct walrus_position *position,
                                      const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                      struct walrus_error *error)
{
    return service_read_entries_with(topic, position, limits, entries, READ_FRESH, error);
}

enum walrus_code service_skip_damage(struct service_topic *topic, struct walrus_position *position,
                                     uint64_t *skipped_entries, struct walrus_error *error)
{
    struct query skip = {QUERY_SKIP_DAMAGE, .topic = topic, .position = position};
    skip.number = skipped_entries;
    return service_query(topic->service, &skip, READ_FRESH, error);
}

enum walrus_code service_read_stream_with(struct service_topic *topic, struct walrus_position *position,
                                          uint64_t offset, void *buffer, size_t size, size_t *got, enum read_mode mode,
                                          struct walrus_error *error)
{
    if (topic->service->backend->applies_inline)
        return walrus_read_stream(topic->engine, position, offset, buffer, size, got, error);
    struct query read = {QUERY_STREAM,    .topic = topic, .position = position, .start = offset, .count = size,
                         .bytes = buffer, .got = got};
    return service_query(topic->service, &read, mode, error);
}

enum walrus_code service_read_stream(struct service_topic *topic, struct walrus_position *position, uint64_t offset,
                                     void *buffer, size_t size, size_t *got, struct walrus_error *error)
{
    return service_read_stream_with(topic, position, offset, buffer, size, got, READ_FRESH, error);
}

enum walrus_code service_read_stream_cached(struct service_topic *topic, struct walrus_position *position,
                                            uint64_t offset, void *buffer, size_t size, size_t *got,
                                            struct walrus_error *error)
{
    if (topic->service->backend->applies_inline)
        return walrus_read_stream_cached(topic->engine, position, offset, buffer, size, got, error);
    struct query read = {QUERY_STREAM,    .topic = topic, .position = position, .start = offset, .count = size,
                         .bytes = buffer, .got = got};
    read.at_hand = true;
    return service_query(topic->service, &read, READ_NO_WAIT, error);
}

enum walrus_code service_stream_after_with(struct service_topic *topic, uint64_t offset, uint64_t bytes,
                                           uint64_t *after, enum read_mode mode, struct walrus_error *error)
{
    struct query query = {QUERY_STREAM_AFTER, .topic = topic, .start = offset, .count = bytes, .row = after};
    return service_query(topic->service, &query, mode, error);
}

enum walrus_code service_stream_after(struct service_topic *topic, uint64_t offset, uint64_t bytes, uint64_t *after,
                                      struct walrus_error *error)
{
    return service_stream_after_with(topic, offset, bytes, after, READ_FRESH, error);
}

enum walrus_code service_stream_gone_with(struct service_topic *topic, uint64_t from, uint64_t to, uint64_t *bytes,
                                          enum read_mode mode, struct walrus_error *error)
{
    struct query query = {QUERY_STREAM_GONE, .topic = topic, .start = from, .count = to, .row = bytes};
    return service_query(topic->service, &query, mode, error);
}

enum walrus_code service_stream_gone(struct service_topic *topic, uint64_t from, uint64_t to, uint64_t *bytes,
                                     struct walrus_error *error)
{
    return service_stream_gone_with(topic, from, to, bytes, READ_FRESH, error);
}

/* ---- cursors ----------------------------------------------------------------------------------------------------- */

enum walrus_code service_cursor_get(struct service_cursor *cursor, uint64_t *sequence, struct walrus_error *error)
{
    return service_query(cursor->service, &(struct query){QUERY_CURSOR_GET, .cursor = cursor, .number = sequence},
                         READ_FRESH, error);
}

enum walrus_code service_cursor_deliveries_with(struct service_cursor *cursor, uint64_t sequence, uint32_t *deliveries,
                                                enum read_mode mode, struct walrus_error *error)
{
    uint64_t count = 0;
    struct query query = {QUERY_DELIVERIES, .cursor = cursor, .start = sequence, .row = &count};
    enum walrus_code code = service_query(cursor->service, &query, mode, error);
    if (code == WALRUS_OK)
        *deliveries = (uint32_t)count;
    return code;
}

enum walrus_code service_cursor_deliveries(struct service_cursor *cursor, uint64_t sequence, uint32_t *deliveries,
                                           struct walrus_error *error)
{
    return service_cursor_deliveries_with(cursor, sequence, deliveries, READ_FRESH, error);
}

enum walrus_code service_cursor_find_run(struct service_cursor *cursor, enum walrus_run_kind kind, uint64_t from,
                                         struct walrus_run *run, struct walrus_error *error)
{
    struct query query = {QUERY_CURSOR_RUN, .cursor = cursor, .flags = kind, .start = from, .row = run};
    return service_query(cursor->service, &query, READ_FRESH, error);
}

static int copy_report(const void *row, void *report)
{
    *(struct service_cursor_report *)report = *(const struct service_cursor_report *)row;
    return 1;
}

enum walrus_code service_cursor_find(struct service_topic *topic, const char *group,
                                     struct service_cursor_report *report, struct walrus_error *error)
{
    struct service_cursor_report found = {0};
    group = group != NULL ? group : "default";
    struct query query = {QUERY_CURSOR_REPORTS, .topic = topic, .name = group, .visit = copy_report, .context = &found};
    query.freshness = BARRIER_FIGURES;
    enum walrus_code code = service_query(topic->service, &query, READ_FRESH, error);
    if (code != WALRUS_OK)
        return code;
    if (found.topic == NULL)
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "group '%s' has no cursor on topic '%s'", group,
                            topic->name);
    *report = found;
    report->topic = topic->name;
    report->cursor.group = group;
    return WALRUS_OK;
}

/* ---- listings ---------------------------------------------------------------------------------------------------- */

/* The caller's visitor, of which one is set. */
struct visitor {
    service_node_visitor *node;
    service_deleted_visitor *deleted;
    service_group_visitor *group;
    service_cursor_visitor *cursor;
    service_report_visitor *report;
    void *context;
};

static int visit_row(const void *row, void *context)
{
    const struct visitor *visitor = context;
    if (visitor->node != NULL)
        return visitor->node(row, visitor->context);
    if (visitor->deleted != NULL)
        return visitor->deleted(row, visitor->context);
    if (visitor->group != NULL)
        return visitor->group(row, visitor->context);
    return visitor->cursor != NULL ? visitor->cursor(row, visitor->context) : visitor->report(row, visitor->context);
}

static enum walrus_code list(struct service *service, struct query query, struct visitor visitor, void *context,
                             enum read_mode mode, struct walrus_error *error)
{
    if (visitor.node == NULL && visitor.deleted == NULL && visitor.group == NULL && visitor.cursor == NULL &&
        visitor.report == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot list: no visitor given");
    visitor.context = context;
    query.visit = visit_row;
    query.context = &visitor;
    return service_query(service, &query, mode, error);
}

enum walrus_code service_list_with(struct service *service, const char *name_space, service_node_visitor *visit,
                                   void *context, enum read_mode mode, struct walrus_error *error)
{
    if (name_space == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot list: no namespace given");
    return list(service, (struct query){QUERY_LIST, .name = name_space}, (struct visitor){.node = visit}, context, mode,
                error);
}

enum walrus_code service_list(struct service *service, const char *name_space, service_node_visitor *visit,
                              void *context, struct walrus_error *error)
{
    return service_list_with(service, name_space, visit, context, READ_FRESH, error);
}

enum walrus_code service_list_topics_with(struct service *service, service_node_visitor *visit, void *context,
                                          enum read_mode mode, struct walrus_error *error)
{
    return list(service, (struct query){QUERY_LIST}, (struct visitor){.node = visit}, context, mode, error);
}

enum walrus_code service_list_topics(struct service *service, service_node_visitor *visit, void *context,
                                     struct walrus_error *error)
{
    return service_list_topics_with(service, visit, context, READ_FRESH, error);
}

enum walrus_code service_deleted_list_with(struct service *service, service_deleted_visitor *visit, void *context,
                                           enum read_mode mode, struct walrus_error *error)
{
    return list(service, (struct query){QUERY_DELETED}, (struct visitor){.deleted = visit}, context, mode, error);
}

enum walrus_code service_deleted_list(struct service *service, service_deleted_visitor *visit, void *context,
                                      struct walrus_error *error)
{
    return service_deleted_list_with(service, visit, context, READ_FRESH, error);
}

enum walrus_code service_group_list_with(struct service *service, service_group_visitor *visit, void *context,
                                         enum read_mode mode, struct walrus_error *error)
{
    return list(service, (struct query){QUERY_GROUP_LIST}, (struct visitor){.group = visit}, context, mode, error);
}

enum walrus_code service_group_list(struct service *service, service_group_visitor *visit, void *context,
                                    struct walrus_error *error)
{
    return service_group_list_with(service, visit, context, READ_FRESH, error);
}

enum walrus_code service_cursor_list(struct service_topic *topic, service_cursor_visitor *visit, void *context,
                                     struct walrus_error *error)
{
    const struct query query = {QUERY_CURSOR_LIST, .topic = topic};
    return list(topic->service, query, (struct visitor){.cursor = visit}, context, READ_FRESH, error);
}

enum walrus_code service_cursor_reports(struct service *service, const char *group, service_report_visitor *visit,
                                        void *context, struct walrus_error *error)
{
    const struct query query = {QUERY_CURSOR_REPORTS, .name = group};
    return list(service, query, (struct visitor){.report = visit}, context, READ_FRESH, error);
}

enum walrus_code service_topic_cursor_reports(struct service_topic *topic, service_report_visitor *visit, void *context,
                                              struct walrus_error *error)
{
    const struct query query = {QUERY_CURSOR_REPORTS, .topic = topic};
    return list(topic->service, query, (struct visitor){.report = visit}, context, READ_FRESH, error);
}

enum walrus_code service_topic_reports_with(struct service *service, char *const *names, size_t count,
                                            const struct service_report_reader *reader, enum read_mode mode,
                                            struct walrus_error *error)
{
    struct query query = {QUERY_TOPIC_REPORTS, .names = names, .count = count, .reader = reader};
    return service_query(service, &query, mode, error);
}

enum walrus_code service_topic_reports(struct service *service, char *const *names, size_t count,
                                       const struct service_report_reader *reader, struct walrus_error *error)
{
    return service_topic_reports_with(service, names, count, reader, READ_FRESH, error);
}

enum walrus_code service_read_excerpts(struct service *service, char *const *names, size_t count,
                                       const struct excerpt_choice *choice,
                                       int (*visit)(const void *row, void *context), void *context,
                                       struct walrus_error *error)
{
    const struct walrus_read_limits limits = {.max_bytes = choice->bytes_max, .max_entries = choice->entries_max};
    struct query read = {QUERY_EXCERPTS, .names = names, .count = count, .start = choice->since_ns, .limits = &limits};
    read.flags = choice->wants_times ? EXCERPTS_WITH_TIMES : 0;
    read.visit = visit;
    read.context = context;
    return service_query(service, &read, READ_FRESH, error);
}

enum walrus_code service_call_find(struct service_topic *topic, const char *id, uint64_t *sequence,
                                   struct walrus_error *error)
{
    struct query query = {QUERY_CALL_FIND, .topic = topic, .name = id, .start = *sequence, .row = sequence};
    return service_query(topic->service, &query, READ_FRESH, error);
}

enum walrus_code service_outcomes(struct service_topic *topic, const struct outcome_request *request,
                                  struct walrus_error *error)
{
    const uint64_t job_count = request->jobs.end - request->jobs.first;
    struct query query = {.kind = QUERY_OUTCOMES,
                          .topic = topic,
                          .name = request->group,
                          .flags = job_count < UINT32_MAX ? (uint32_t)job_count : UINT32_MAX,
                          .start = request->jobs.first,
                          .count = request->answers_from,
                          .visit = request->visit,
                          .context = request->context};
    return service_query(topic->service, &query, READ_FRESH, error);
}
