/* remote_read.c - the reads of the remote back end, except lists and watches. */
#include "service/control/remote_calls.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* Starts a request whose first argument is the topic. */
static struct connection *begin_on(const struct service_topic *topic)
{
    struct connection *remote = topic->service->own;
    control_put_number(connection_begin(remote), topic->number);
    return remote;
}

static enum walrus_code log_info(struct service *service, struct walrus_log_info *info, struct walrus_error *error)
{
    connection_begin(service->own);
    return connection_ask_struct(service->own, CONTROL_LOG_INFO, &control_log_info_table, info, error);
}

static enum walrus_code group_find(struct service *service, const char *group, struct walrus_group_info *info,
                                   struct walrus_error *error)
{
    control_put_text(connection_begin(service->own), group);
    enum walrus_code code =
        connection_ask_struct(service->own, CONTROL_GROUP_FIND, &control_group_info_table, info, error);
    if (code == WALRUS_OK)
        info->name = NULL; /* it would point into the reply */
    return code;
}

/* ---- topics ------------------------------------------------------------------------------------------------------ */

enum walrus_code remote_topic_open(struct service *service, const char *name, unsigned flags,
                                   const struct walrus_topic_settings *settings, struct service_topic **topic,
                                   struct walrus_error *error)
{
    size_t name_bytes = strlen(name) + 1;
    struct service_topic *made = malloc(sizeof *made + name_bytes);
    if (made == NULL)
        return service_fail_memory(error, "open a topic");
    *made = (struct service_topic){.service = service, .name = memcpy(made + 1, name, name_bytes)};
    struct control_writer *request = connection_begin(service->own);
    control_put_text(request, name);
    control_put_number(request, flags);
    control_put_optional(request, &control_topic_settings_table, settings);
    enum walrus_code code = connection_ask_number(service->own, CONTROL_TOPIC_OPEN, &made->number, error);
    if (code == WALRUS_OK)
        *topic = made;
    else
        free(made);
    return code;
}

static void topic_close(struct service_topic *topic)
{
    (void)connection_call(begin_on(topic), CONTROL_TOPIC_CLOSE, NULL, 0, NULL);
    free(topic);
}

static enum walrus_code topic_info(struct service_topic *topic, struct walrus_topic_info *info,
                                   struct walrus_error *error)
{
    return connection_ask_struct(begin_on(topic), CONTROL_TOPIC_INFO, &control_topic_info_table, info, error);
}

static enum walrus_code topic_wait(struct service_topic *topic, uint64_t sequence, uint32_t timeout_ms,
                                   struct walrus_error *error)
{
    struct connection *remote = begin_on(topic);
    control_put_number(&remote->request, sequence);
    control_put_number(&remote->request, timeout_ms);
    return connection_call(remote, CONTROL_TOPIC_WAIT, NULL, 0, error);
}

/* ---- by position ------------------------------------------------------------------------------------------------- */

static struct connection *begin_at(const struct service_topic *topic, const struct walrus_position *position)
{
    struct connection *remote = begin_on(topic);
    control_put_number(&remote->request, position->sequence);
    control_put_number(&remote->request, position->offset);
    return remote;
}

/* For the calls whose reply starts with a position. */
static enum walrus_code ask_position(struct connection *remote, enum control_call call,
                                     struct walrus_position *position, struct walrus_error *error)
{
    enum walrus_code code = connection_call(remote, call, NULL, 0, error);
    if (code != WALRUS_OK)
        return code;
    uint64_t sequence = control_get_number(&remote->reply);
    uint64_t offset = control_get_number(&remote->reply);
    if (!remote->reply.failed)
        *position = (struct walrus_position){.sequence = sequence, .offset = offset};
    return connection_end(remote, error);
}

static enum walrus_code seek(struct service_topic *topic, enum seek_key key, uint64_t value,
                             struct walrus_position *position, struct walrus_error *error)
{
    static const enum control_call calls[] = {[SEEK_BY_SEQUENCE] = CONTROL_SEEK_SEQUENCE,
                                              [SEEK_BY_OFFSET] = CONTROL_SEEK_OFFSET,
                                              [SEEK_BY_TIME] = CONTROL_SEEK_TIME};
    struct connection *remote = begin_on(topic);
    control_put_number(&remote->request, value);
    return ask_position(remote, calls[key], position, error);
}

static enum walrus_code read_entries(struct service_topic *topic, struct walrus_position *position,
                                     const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                     struct walrus_error *error)
{
    struct connection *remote = begin_at(topic, position);
    struct walrus_position next = *position;
    entries->count = 0;
    control_put_struct(&remote->request, &control_limits_table, limits);
    enum walrus_code code = ask_position(remote, CONTROL_READ_ENTRIES, &next, error);
    if (code == WALRUS_OK)
        code = connection_take_entries(remote, entries, error);
    if (code == WALRUS_OK)
        *position = next;
    return code;
}

static enum walrus_code skip_damage(struct service_topic *topic, struct walrus_position *position,
                                    uint64_t *skipped_entries, struct walrus_error *error)
{
    struct connection *remote = begin_at(topic, position);
    enum walrus_code code = ask_position(remote, CONTROL_SKIP_DAMAGE, position, error);
    return code == WALRUS_OK ? connection_get_number(remote, skipped_entries, error) : code;
}

static enum walrus_code read_stream(struct service_topic *topic, struct walrus_position *position, uint64_t offset,
                                    void *buffer, size_t size, size_t *got, bool cached_only,
                                    struct walrus_error *error)
{
    (void)position; /* the daemon keeps one for each handle */
    if (cached_only)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "cannot read through a daemon without waiting");
    struct connection *remote = begin_on(topic);
    control_put_number(&remote->request, offset);
    control_put_number(&remote->request, size < CONTROL_READ_BYTES_MAX ? size : CONTROL_READ_BYTES_MAX);
    enum walrus_code code = connection_call(remote, CONTROL_READ_STREAM, NULL, 0, error);
    if (code != WALRUS_OK)
        return code;
    *got = remote->reply.left < size ? remote->reply.left : size;
    if (*got > 0)
        memcpy(buffer, remote->reply.data, *got);
    return WALRUS_OK;
}

/* ---- cursors ----------------------------------------------------------------------------------------------------- */

enum walrus_code remote_cursor_read(struct service_cursor *cursor, const struct walrus_read_limits *limits,
                                    unsigned flags, struct walrus_entries *entries, struct walrus_error *error)
{
    struct connection *remote = cursor->service->own;
    struct control_writer *request = connection_begin(remote);
    entries->count = 0;
    control_put_number(request, cursor->number);
    control_put_number(request, flags);
    control_put_struct(request, &control_limits_table, limits);
    enum walrus_code code = connection_call(remote, CONTROL_CURSOR_READ, NULL, 0, error);
    return code == WALRUS_OK ? connection_take_entries(remote, entries, error) : code;
}

static enum walrus_code cursor_get(struct service_cursor *cursor, uint64_t *sequence, struct walrus_error *error)
{
    control_put_number(connection_begin(cursor->service->own), cursor->number);
    return connection_ask_number(cursor->service->own, CONTROL_CURSOR_GET, sequence, error);
}

const struct service_reads remote_reads = {
    .log_info = log_info,
    .query = remote_query,
    .topic_open = remote_topic_open,
    .topic_close = topic_close,
    .topic_info = topic_info,
    .topic_wait = topic_wait,
    .watch_create = remote_watch_create,
    .watch_destroy = remote_watch_destroy,
    .seek = seek,
    .read_entries = read_entries,
    .skip_damage = skip_damage,
    .read_stream = read_stream,
    .group_find = group_find,
    .group_list = remote_group_list,
    .cursor_peek = remote_cursor_read,
    .cursor_get = cursor_get,
    .cursor_list = remote_cursor_list,
    .topic_reports = remote_topic_reports,
};
