#include "service/replica/replica_handles.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "service/core/local.h"
#include "service/core/points.h"
#include "service/core/query.h"

#define WAIT_STEP_MS 100U
#define GENERATION_SHIFT 48

struct replica_watch {
    struct service_topic *topic; /* a handle of its own */
    struct walrus_watch *engine;
    void (*wake)(void *context);
    void *context;
    struct replica_watch *prev, *next;
};

static struct replica_handles *handles_of(const struct service *service)
{
    return service->own;
}

void replica_handles_init(struct replica_handles *handles)
{
    *handles = (struct replica_handles){0};
    pthread_mutex_init(&handles->topics_mutex, NULL);
    pthread_mutex_init(&handles->watches_mutex, NULL);
}

void replica_handles_fini(struct replica_handles *handles)
{
    pthread_mutex_destroy(&handles->topics_mutex);
    pthread_mutex_destroy(&handles->watches_mutex);
}

enum walrus_code replica_enter(struct service *service, const struct service_topic *topic, struct walrus_error *error)
{
    points_use_log(service->points);
    if (service->log == NULL)
        return service_fail(error, WALRUS_E_IO, EIO, "this node could not open its copy of the log");
    if (topic != NULL && topic->engine == NULL)
        return service_fail(error, WALRUS_E_DELETED, ESTALE, "topic '%s' was deleted", topic->name);
    return WALRUS_OK;
}

static enum walrus_code leave(struct service *service, enum walrus_code code)
{
    points_leave_log(service->points);
    return code;
}

/* Evaluates `call` while the log stays in place. */
#define WITH_LOG(service, topic, error, call)                                                                          \
    __extension__({                                                                                                    \
        enum walrus_code entered = replica_enter(service, topic, error);                                               \
        leave(service, entered == WALRUS_OK ? (call) : entered);                                                       \
    })

/* ---- topics and watches ---- */

void replica_topic_opened(struct service_topic *topic)
{
    struct replica_handles *handles = handles_of(topic->service);
    pthread_mutex_lock(&handles->topics_mutex);
    DL_APPEND(handles->topics, topic);
    pthread_mutex_unlock(&handles->topics_mutex);
}

static enum walrus_code topic_open(struct service *service, const char *name, unsigned flags,
                                   const struct walrus_topic_settings *settings, struct service_topic **topic,
                                   struct walrus_error *error)
{
    return WITH_LOG(service, NULL, error, local_reads.topic_open(service, name, flags, settings, topic, error));
}

static void topic_close(struct service_topic *topic)
{
    struct service *service = topic->service;
    struct replica_handles *handles = handles_of(service);
    points_use_log(service->points);
    pthread_mutex_lock(&handles->topics_mutex);
    DL_DELETE(handles->topics, topic);
    pthread_mutex_unlock(&handles->topics_mutex);
    local_reads.topic_close(topic);
    points_leave_log(service->points);
}

/* NULL unless the topic's name still stands for it. */
static struct walrus_topic *open_again(const struct service_topic *topic)
{
    struct walrus_topic *engine = NULL;
    struct walrus_topic_info info;
    if (walrus_topic_open(topic->service->log, topic->name, 0, NULL, &engine, NULL) == WALRUS_OK &&
        walrus_topic_info(engine, &info, NULL) == WALRUS_OK && info.id == topic->id)
        return engine;
    walrus_topic_close(engine);
    return NULL;
}

static void watch_destroy(void *own)
{
    struct replica_watch *watch = own;
    struct service *service = watch->topic->service;
    struct replica_handles *handles = handles_of(service);
    points_use_log(service->points);
    pthread_mutex_lock(&handles->watches_mutex);
    DL_DELETE(handles->watches, watch);
    pthread_mutex_unlock(&handles->watches_mutex);
    walrus_watch_destroy(watch->engine);
    topic_close(watch->topic);
    points_leave_log(service->points);
    free(watch);
}

static enum walrus_code add_watch(struct service_topic *topic, const struct replica_watch *model, void **own,
                                  struct walrus_error *error)
{
    struct replica_handles *handles = handles_of(topic->service);
    size_t name_bytes = strlen(topic->name) + 1;
    struct replica_watch *watch = malloc(sizeof *watch);
    struct service_topic *copy = malloc(sizeof *copy + name_bytes);
    enum walrus_code code = WALRUS_E_NO_MEMORY;
    if (watch != NULL && copy != NULL) {
        *watch = *model;
        code = walrus_watch_create(topic->engine, watch->wake, watch->context, &watch->engine, error);
    }
    if (code != WALRUS_OK) {
        free(watch);
        free(copy);
        return code == WALRUS_E_NO_MEMORY ? service_fail_memory(error, "watch a topic") : code;
    }
    *copy = (struct service_topic){
        .service = topic->service, .id = topic->id, .name = memcpy(copy + 1, topic->name, name_bytes)};
    replica_topic_opened(copy);
    watch->topic = copy;
    pthread_mutex_lock(&handles->watches_mutex);
    DL_APPEND(handles->watches, watch);
    pthread_mutex_unlock(&handles->watches_mutex);
    *own = watch;
    return WALRUS_OK;
}

static enum walrus_code watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error)
{
    const struct replica_watch model = {.wake = wake, .context = context};
    return WITH_LOG(topic->service, topic, error, add_watch(topic, &model, own, error));
}

void replica_handles_detach(struct service *service)
{
    struct replica_handles *handles = handles_of(service);
    for (struct replica_watch *watch = handles->watches; watch != NULL; watch = watch->next) {
        walrus_watch_destroy(watch->engine);
        watch->engine = NULL;
    }
    for (struct service_topic *topic = handles->topics; topic != NULL; topic = topic->next) {
        walrus_topic_close(topic->engine);
        topic->engine = NULL;
    }
    handles->generation++;
}

void replica_handles_attach(struct service *service)
{
    struct replica_handles *handles = handles_of(service);
    for (struct service_topic *topic = handles->topics; topic != NULL; topic = topic->next)
        topic->engine = open_again(topic);
    for (struct replica_watch *watch = handles->watches; watch != NULL; watch = watch->next) {
        if (watch->topic->engine != NULL)
            (void)walrus_watch_create(watch->topic->engine, watch->wake, watch->context, &watch->engine, NULL);
    }
}

void replica_handles_wake(struct service *service)
{
    struct replica_handles *handles = handles_of(service);
    points_use_log(service->points);
    pthread_mutex_lock(&handles->watches_mutex);
    for (struct replica_watch *watch = handles->watches; watch != NULL; watch = watch->next)
        watch->wake(watch->context);
    pthread_mutex_unlock(&handles->watches_mutex);
    points_leave_log(service->points);
}

/* In steps, so that a long wait does not keep the log from being replaced. */
static enum walrus_code topic_wait(struct service_topic *topic, uint64_t sequence, uint32_t timeout_ms,
                                   struct walrus_error *error)
{
    for (;;) {
        uint32_t step = timeout_ms < WAIT_STEP_MS ? timeout_ms : WAIT_STEP_MS;
        enum walrus_code code =
            WITH_LOG(topic->service, topic, error, local_reads.topic_wait(topic, sequence, step, error));
        timeout_ms -= timeout_ms == UINT32_MAX ? 0 : step;
        if (code != WALRUS_E_TIMED_OUT || timeout_ms == 0)
            return code;
    }
}

/* ---- positions: their hints name places in the blocks of one log, so they carry its generation ---- */

static struct walrus_position *unmark(const struct service_topic *topic, struct walrus_position *position)
{
    if (position == NULL)
        return NULL;
    if (position->hint_block >> GENERATION_SHIFT != (uint16_t)handles_of(topic->service)->generation)
        *position = (struct walrus_position){
            .sequence = position->sequence, .offset = position->offset, .entry_end = position->entry_end};
    position->hint_block &= ((uint64_t)1 << GENERATION_SHIFT) - 1;
    return position;
}

static enum walrus_code mark(const struct service_topic *topic, struct walrus_position *position, enum walrus_code code)
{
    if (position != NULL)
        position->hint_block |= handles_of(topic->service)->generation << GENERATION_SHIFT;
    return code;
}

static enum walrus_code seek(struct service_topic *topic, enum seek_key key, uint64_t value,
                             struct walrus_position *position, struct walrus_error *error)
{
    enum walrus_code code = replica_enter(topic->service, topic, error);
    if (code == WALRUS_OK)
        code = local_reads.seek(topic, key, value, position, error);
    return leave(topic->service, code == WALRUS_OK ? mark(topic, position, code) : code);
}

static enum walrus_code read_entries(struct service_topic *topic, struct walrus_position *position,
                                     const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                     struct walrus_error *error)
{
    return WITH_LOG(
        topic->service, topic, error,
        mark(topic, position, local_reads.read_entries(topic, unmark(topic, position), limits, entries, error)));
}

static enum walrus_code skip_damage(struct service_topic *topic, struct walrus_position *position, uint64_t *skipped,
                                    struct walrus_error *error)
{
    return WITH_LOG(topic->service, topic, error,
                    mark(topic, position, local_reads.skip_damage(topic, unmark(topic, position), skipped, error)));
}

static enum walrus_code read_stream(struct service_topic *topic, struct walrus_position *position, uint64_t offset,
                                    void *buffer, size_t size, size_t *got, bool cached_only,
                                    struct walrus_error *error)
{
    return WITH_LOG(
        topic->service, topic, error,
        mark(topic, position,
             local_reads.read_stream(topic, unmark(topic, position), offset, buffer, size, got, cached_only, error)));
}

/* ---- the other reads ---- */

static enum walrus_code log_info(struct service *service, struct walrus_log_info *info, struct walrus_error *error)
{
    return WITH_LOG(service, NULL, error, local_reads.log_info(service, info, error));
}

static enum walrus_code answer(struct service *service, struct query *query, struct walrus_error *error)
{
    return WITH_LOG(service, query->topic, error, local_reads.query(service, query, error));
}

static enum walrus_code topic_info(struct service_topic *topic, struct walrus_topic_info *info,
                                   struct walrus_error *error)
{
    enum walrus_code code = WITH_LOG(topic->service, topic, error, local_reads.topic_info(topic, info, error));
    if (code == WALRUS_OK) /* what is applied is durable in the Raft log */
        info->durable_sequence = info->next_sequence;
    return code;
}

static enum walrus_code group_find(struct service *service, const char *group, struct walrus_group_info *info,
                                   struct walrus_error *error)
{
    return WITH_LOG(service, NULL, error, local_reads.group_find(service, group, info, error));
}

static enum walrus_code group_list(struct service *service, service_group_visitor *visit, void *context,
                                   struct walrus_error *error)
{
    return WITH_LOG(service, NULL, error, local_reads.group_list(service, visit, context, error));
}

static enum walrus_code cursor_peek(struct service_cursor *cursor, const struct walrus_read_limits *limits,
                                    unsigned flags, struct walrus_entries *entries, struct walrus_error *error)
{
    return WITH_LOG(cursor->service, NULL, error, local_reads.cursor_peek(cursor, limits, flags, entries, error));
}

static enum walrus_code cursor_get(struct service_cursor *cursor, uint64_t *sequence, struct walrus_error *error)
{
    return WITH_LOG(cursor->service, NULL, error, local_reads.cursor_get(cursor, sequence, error));
}

static enum walrus_code cursor_list(struct service_topic *topic, service_cursor_visitor *visit, void *context,
                                    struct walrus_error *error)
{
    return WITH_LOG(topic->service, topic, error, local_reads.cursor_list(topic, visit, context, error));
}

static void report_as_durable(const char *name, const struct walrus_topic_info *info, void *context)
{
    const struct service_report_reader *reader = context;
    struct walrus_topic_info durable = *info;
    durable.durable_sequence = durable.next_sequence;
    reader->topic(name, &durable, reader->context);
}

static int pass_report(const struct service_cursor_report *report, void *reader)
{
    return service_give_report(reader, report);
}

static enum walrus_code topic_reports(struct service *service, char *const *names, size_t count,
                                      const struct service_report_reader *reader, struct walrus_error *error)
{
    const struct service_report_reader own = {
        .topic = report_as_durable, .report = pass_report, .context = (void *)reader};
    return WITH_LOG(service, NULL, error, local_reads.topic_reports(service, names, count, &own, error));
}

const struct service_reads replica_reads = {
    .log_info = log_info,
    .query = answer,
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
    .topic_reports = topic_reports,
};
