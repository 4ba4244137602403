/* service_read.c - the calls of service.h that change nothing: the barrier where one is due, then the back end. */
#include "service/core/backend.h"

#include <errno.h>
#include <stdlib.h>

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
    enum walrus_code code = service_barrier(service, BARRIER_NAMES, error);
    return code == WALRUS_OK ? reads_of(service)->group_list(service, visit, context, error) : code;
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
    enum walrus_code code = service_barrier(topic->service, BARRIER_NAMES, error);
    return code == WALRUS_OK ? reads_of(topic->service)->cursor_list(topic, visit, context, error) : code;
}

enum walrus_code service_topic_reports(struct service *service, char *const *names, size_t count,
                                       const struct service_report_reader *reader, struct walrus_error *error)
{
    enum walrus_code code = service_barrier(service, BARRIER_NAMES, error);
    return code == WALRUS_OK ? reads_of(service)->topic_reports(service, names, count, reader, error) : code;
}
