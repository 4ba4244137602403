/* local.c - the back end for a log that this process has open: reads go to the engine, mutations apply inline. */
#include "service/core/local.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "service/core/holders.h"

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

static enum submit_outcome submit(struct service *service, struct mutation *mutation)
{
    return mutation_apply(service, mutation) == WALRUS_E_WOULD_BLOCK ? SUBMIT_WOULD_WAIT : SUBMIT_DONE;
}

static const struct service_backend local_backend = {.reads = &local_reads, .applies_inline = true, .submit = submit};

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
