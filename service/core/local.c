/* local.c - the back end for a log that this process has open: reads go to the engine, mutations apply inline. */
#include "service/core/local.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include "service/core/holders.h"
#include "service/core/last_consumers.h"

#define LOCAL_SESSION 1

/* ---- log and groups ---------------------------------------------------------------------------------------------- */

static enum walrus_code log_info(struct service *service, struct walrus_log_info *info, struct walrus_error *error)
{
    return walrus_log_info(service->log, info, error);
}

static enum walrus_code group_find(struct service *service, const char *group, struct walrus_group_info *info,
                                   struct walrus_error *error)
{
    return walrus_group_find(service->log, group, info, error);
}

static enum walrus_code group_list(struct service *service, service_group_visitor *visit, void *context,
                                   struct walrus_error *error)
{
    return walrus_group_list(service->log, visit, context, error);
}

/* ---- topics ------------------------------------------------------------------------------------------------------ */

enum walrus_code local_wrap_topic(struct service *service, struct walrus_topic *engine, struct service_topic **topic,
                                  struct walrus_error *error)
{
    struct walrus_topic_info info;
    const char *name = walrus_topic_name(engine);
    size_t name_bytes = strlen(name) + 1;
    struct service_topic *made = malloc(sizeof *made + name_bytes);
    if (made == NULL) {
        walrus_topic_close(engine);
        return service_fail_memory(error, "open a topic");
    }
    (void)walrus_topic_info(engine, &info, NULL);
    *made = (struct service_topic){
        .service = service, .id = info.id, .name = memcpy(made + 1, name, name_bytes), .engine = engine};
    if (service->backend->topic_opened != NULL)
        service->backend->topic_opened(made);
    *topic = made;
    return WALRUS_OK;
}

static enum walrus_code topic_open(struct service *service, const char *name, unsigned flags,
                                   const struct walrus_topic_settings *settings, struct service_topic **topic,
                                   struct walrus_error *error)
{
    struct walrus_topic *engine;
    enum walrus_code code = walrus_topic_open(service->log, name, flags, settings, &engine, error);
    return code == WALRUS_OK ? local_wrap_topic(service, engine, topic, error) : code;
}

static void topic_close(struct service_topic *topic)
{
    walrus_topic_close(topic->engine);
    free(topic);
}

static enum walrus_code topic_info(struct service_topic *topic, struct walrus_topic_info *info,
                                   struct walrus_error *error)
{
    return walrus_topic_info(topic->engine, info, error);
}

static enum walrus_code topic_wait(struct service_topic *topic, uint64_t sequence, uint32_t timeout_ms,
                                   struct walrus_error *error)
{
    return walrus_topic_wait(topic->engine, sequence, timeout_ms, error);
}

static enum walrus_code watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error)
{
    struct walrus_watch *watch = NULL;
    enum walrus_code code = walrus_watch_create(topic->engine, wake, context, &watch, error);
    *own = watch;
    return code;
}

static void watch_destroy(void *own)
{
    walrus_watch_destroy(own);
}

static enum walrus_code seek(struct service_topic *topic, enum seek_key key, uint64_t value,
                             struct walrus_position *position, struct walrus_error *error)
{
    if (key == SEEK_BY_SEQUENCE)
        return walrus_seek_sequence(topic->engine, value, position, error);
    return key == SEEK_BY_OFFSET ? walrus_seek_offset(topic->engine, value, position, error)
                                 : walrus_seek_time(topic->engine, value, position, error);
}

static enum walrus_code read_entries(struct service_topic *topic, struct walrus_position *position,
                                     const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                     struct walrus_error *error)
{
    return walrus_read_entries(topic->engine, position, limits, entries, error);
}

static enum walrus_code skip_damage(struct service_topic *topic, struct walrus_position *position,
                                    uint64_t *skipped_entries, struct walrus_error *error)
{
    return walrus_skip_damage(topic->engine, position, skipped_entries, error);
}

static enum walrus_code read_stream(struct service_topic *topic, struct walrus_position *position, uint64_t offset,
                                    void *buffer, size_t size, size_t *got, bool cached_only,
                                    struct walrus_error *error)
{
    return cached_only ? walrus_read_stream_cached(topic->engine, position, offset, buffer, size, got, error)
                       : walrus_read_stream(topic->engine, position, offset, buffer, size, got, error);
}

/* ---- cursors ----------------------------------------------------------------------------------------------------- */

static enum walrus_code enter_cursor(const struct service_cursor *cursor, struct walrus_cursor **engine,
                                     struct walrus_error *error)
{
    struct holder_view holder = {.cursor = cursor->engine};
    enum walrus_code code =
        holder.cursor != NULL ? WALRUS_OK : holders_enter(cursor->service->holders, cursor->holder, &holder, error);
    *engine = holder.cursor;
    return code;
}

static enum walrus_code leave_cursor(const struct service_cursor *cursor, enum walrus_code code)
{
    if (cursor->engine == NULL)
        holders_leave(cursor->service->holders);
    return code;
}

static enum walrus_code cursor_peek(struct service_cursor *cursor, const struct walrus_read_limits *limits,
                                    unsigned flags, struct walrus_entries *entries, struct walrus_error *error)
{
    struct walrus_cursor *engine;
    enum walrus_code code = enter_cursor(cursor, &engine, error);
    entries->count = 0;
    return code == WALRUS_OK ? leave_cursor(cursor, walrus_cursor_read(engine, limits, flags, entries, error)) : code;
}

static enum walrus_code cursor_get(struct service_cursor *cursor, uint64_t *sequence, struct walrus_error *error)
{
    struct walrus_cursor *engine;
    enum walrus_code code = enter_cursor(cursor, &engine, error);
    return code == WALRUS_OK ? leave_cursor(cursor, walrus_cursor_get(engine, sequence, error)) : code;
}

static enum walrus_code cursor_list(struct service_topic *topic, service_cursor_visitor *visit, void *context,
                                    struct walrus_error *error)
{
    return walrus_cursor_list(topic->engine, visit, context, error);
}

/* ---- rows of queries --------------------------------------------------------------------------------------------- */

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

struct report_walk {
    struct service *service;
    const struct query *query;
    struct walrus_error *error;
    struct service_cursor_report report;
    enum walrus_code code;
    bool ended;
};

static int report_cursor(const struct walrus_cursor_info *cursor, const struct walrus_queue_info *queue, void *context)
{
    struct report_walk *walk = context;
    walk->report.cursor = *cursor;
    walk->report.queue = *queue;
    walk->report.last_consumer = last_consumers_get(walk->service->last_consumers, walk->report.topic, cursor->group);
    walk->ended = walk->query->visit(&walk->report, walk->query->context) != 0;
    return walk->ended;
}

static enum walrus_code report_group(struct report_walk *walk, struct walrus_topic *topic, const char *group)
{
    struct walrus_cursor_info cursor;
    struct walrus_queue_info queue;
    struct walrus_error own;
    enum walrus_code code = walrus_cursor_find(topic, group, &cursor, &queue, &own);
    if (code == WALRUS_OK) {
        cursor.group = group;
        (void)report_cursor(&cursor, &queue, walk);
    } else if (code != WALRUS_E_NOT_FOUND && walk->error != NULL) {
        *walk->error = own;
    }
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

static enum walrus_code report_cursors(struct report_walk *walk, struct walrus_topic *topic)
{
    struct walrus_topic_info info;
    enum walrus_code code = walrus_topic_info(topic, &info, walk->error);
    if (code != WALRUS_OK)
        return code;
    walk->report.topic = walrus_topic_name(topic);
    walk->report.next_sequence = info.next_sequence;
    return walk->query->name != NULL ? report_group(walk, topic, walk->query->name)
                                     : walrus_cursor_list_queues(topic, report_cursor, walk, walk->error);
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

static int pass_report(const void *row, void *context)
{
    return service_give_report(context, row);
}

static enum walrus_code local_topic_reports(struct service *service, char *const *names, size_t count,
                                            const struct service_report_reader *reader, struct walrus_error *error)
{
    const struct query query = {.visit = pass_report, .context = (void *)reader};
    struct report_walk walk = {.service = service, .query = &query, .error = error};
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
            code = report_cursors(&walk, topic);
        }
        walrus_topic_close(topic);
    }
    return code;
}

/* ---- cursor handles ---------------------------------------------------------------------------------------------- */

static enum walrus_code ask_holder(struct service *service, const struct query *query, struct walrus_error *error)
{
    struct walrus_cursor_info cursor;
    struct walrus_queue_info queue = {0};
    struct holder_view holder;
    uint32_t deliveries = 0;
    enum walrus_code code = holders_enter(service->holders, query->cursor->holder, &holder, error);
    if (code != WALRUS_OK)
        return code;
    if (query->kind == QUERY_DELIVERIES)
        code = walrus_cursor_deliveries(holder.cursor, query->numbers[0], &deliveries, error);
    else /* a cursor that does not exist yet has missed nothing */
        (void)walrus_cursor_find(holder.topic, holder.group, &cursor, &queue, NULL);
    holders_leave(service->holders);
    return code == WALRUS_OK ? give_number(query, query->kind == QUERY_DELIVERIES ? deliveries : queue.missed_entries)
                             : code;
}

/* ---- all queries ------------------------------------------------------------------------------------------------- */

static enum walrus_code local_query(struct service *service, struct query *query, struct walrus_error *error)
{
    struct walrus_log *log = service->log;
    const uint64_t *numbers = query->numbers;
    struct walrus_queue_settings settings;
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
    case QUERY_GROUP_QUEUE:
        return give_row(query, walrus_group_get_queue(log, query->name, &settings, error), &settings);
    case QUERY_DELIVERIES:
    case QUERY_MISSED:
        if (query->cursor == NULL)
            break;
        return ask_holder(service, query, error);
    case QUERY_RELEASE_MEMORY:
        walrus_log_release_memory(log);
        return WALRUS_OK;
    case QUERY_KIND_END:
        break;
    }
    return service_fail(error, WALRUS_E_INVALID, EINVAL, "query %d is unknown or lacks an argument", (int)query->kind);
}

/* ---- the back end ------------------------------------------------------------------------------------------------ */

const struct service_reads local_reads = {
    .log_info = log_info,
    .topic_open = topic_open,
    .topic_close = topic_close,
    .topic_info = topic_info,
    .topic_wait = topic_wait,
    .watch_create = watch_create,
    .watch_destroy = watch_destroy,
    .seek = seek,
    .read_entries = read_entries,
    .skip_damage = skip_damage,
    .read_stream = read_stream,
    .group_find = group_find,
    .group_list = group_list,
    .cursor_peek = cursor_peek,
    .cursor_get = cursor_get,
    .cursor_list = cursor_list,
    .topic_reports = local_topic_reports,
    .query = local_query,
};

static const struct service_backend local_backend = {.reads = &local_reads, .applies_inline = true};

void local_set_directory(struct service *service, const char *directory)
{
    service->directory_fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
}

enum walrus_code service_open_local(const struct walrus_options *options, struct service **service,
                                    struct walrus_error *error)
{
    struct walrus_log *log;
    enum walrus_code code = walrus_open(options, &log, error);
    if (code != WALRUS_OK)
        return code;
    code = service_create(&local_backend, NULL, log, LOCAL_SESSION, service, error);
    if (code == WALRUS_OK)
        local_set_directory(*service, options->data_dir);
    else
        (void)walrus_close(log, NULL);
    return code;
}
