/*
 * control_calls_read.c - what the control socket does for a request: reading by position, and consuming.
 *
 * A client that is killed must lose nothing that it consumed at least once: so CURSOR_READ of such a cursor takes
 * entries, and acknowledges them with the client's next call. What was on its way to a client that went is given back.
 */
#include <stdlib.h>
#include <string.h>

#include "service/consumer/consumer.h"
#include "service/control/control_session.h"

/* Copying many small ones costs less than having the kernel gather them; a single one, which may be large, is sent from
 * where it is. */
static void put_entries(struct control_session *session)
{
    const struct walrus_entries *entries = &session->entries;
    control_put_entries(&session->reply, entries->items, entries->count);
    if (entries->count == 1) {
        session->payload =
            (struct iovec){.iov_base = (void *)entries->items[0].data, .iov_len = entries->items[0].length};
        return;
    }
    for (size_t i = 0; i < entries->count; i++) {
        control_put_bytes(&session->reply, entries->items[i].data, entries->items[i].length);
    }
}

/* ---- by position ------------------------------------------------------------------------------------------------- */

/* What a client says of a place is checked, and is a place of ours already when it goes on where it was. */
static enum walrus_code find_position(struct control_handle *topic, const struct control_request *request,
                                      struct walrus_error *error)
{
    if (topic->position.sequence == request->sequence && topic->position.offset == request->offset) {
        return WALRUS_OK;
    }
    topic->position = (struct walrus_position){0};
    return service_seek_sequence(topic->topic, request->sequence, &topic->position, error);
}

enum walrus_code control_call_read_entries(struct control_session *session, const struct control_request *request,
                                           struct walrus_error *error)
{
    struct control_handle *topic = control_topic_of(session, request);
    enum walrus_code code = find_position(topic, request, error);
    if (code == WALRUS_OK) {
        code = service_read_entries(topic->topic, &topic->position, &request->limits, &session->entries, error);
    }
    if (code == WALRUS_OK) {
        control_put_number(&session->reply, topic->position.sequence);
        control_put_number(&session->reply, topic->position.offset);
        put_entries(session);
    }
    return code;
}

enum walrus_code control_call_skip_damage(struct control_session *session, const struct control_request *request,
                                          struct walrus_error *error)
{
    uint64_t skipped = 0;
    struct control_handle *topic = control_topic_of(session, request);
    enum walrus_code code = find_position(topic, request, error);
    if (code == WALRUS_OK) {
        code = service_skip_damage(topic->topic, &topic->position, &skipped, error);
    }
    if (code == WALRUS_OK) {
        control_put_number(&session->reply, topic->position.sequence);
        control_put_number(&session->reply, topic->position.offset);
        control_put_number(&session->reply, skipped);
    }
    return code;
}

enum walrus_code control_call_read_stream(struct control_session *session, const struct control_request *request,
                                          struct walrus_error *error)
{
    size_t got = 0;
    struct control_handle *topic = control_topic_of(session, request);
    void *room = control_put_room(&session->reply, request->size);
    if (room == NULL && request->size > 0) {
        return WALRUS_OK; /* the reply has failed, which is told */
    }
    enum walrus_code code =
        service_read_stream(topic->topic, &topic->stream_position, request->offset, room, request->size, &got, error);
    session->reply.used -= request->size - got;
    return code;
}

/* ---- cursors ----------------------------------------------------------------------------------------------------- */

void control_reply_consumed(struct control_session *session, struct control_handle *cursor)
{
    for (size_t i = 0; i < session->entries.count; i++) {
        if (session->entries.items[i].sequence >= cursor->taken_end) {
            cursor->taken_end = session->entries.items[i].sequence + 1;
        }
    }
    put_entries(session);
}

enum walrus_code control_acknowledge_taken(struct control_handle *cursor, struct walrus_error *error)
{
    for (size_t i = 0, next; i < cursor->taken_count; i = next) {
        for (next = i + 1; next < cursor->taken_count && cursor->taken[next] == cursor->taken[i] + (next - i); next++) {
        }
        enum walrus_code code = service_cursor_acknowledge(cursor->cursor, cursor->taken[i], next - i, error);
        /* Out of range: somebody has moved the cursor, and they are ours no more. */
        if (code != WALRUS_OK && code != WALRUS_E_RANGE) {
            memmove(cursor->taken, cursor->taken + i, (cursor->taken_count - i) * sizeof *cursor->taken);
            cursor->taken_count -= i;
            return code;
        }
    }
    cursor->taken_count = 0;
    return WALRUS_OK;
}

void control_forget_taken(struct control_handle *cursor, uint64_t sequence, uint64_t count)
{
    size_t left = 0;
    for (size_t i = 0; i < cursor->taken_count; i++) {
        if (cursor->taken[i] - sequence >= count) {
            cursor->taken[left++] = cursor->taken[i];
        }
    }
    cursor->taken_count = left;
}

/* What the mount's readers of the group share. A topic that was deleted has none: where it was read to, nobody keeps.
 */
static enum walrus_code share_consumer(struct control_session *session, struct service_topic *topic, const char *group,
                                       uint64_t group_id, struct consumer **consumer, struct walrus_error *error)
{
    struct walrus_topic_info info;
    enum walrus_code code = service_topic_info(topic, &info, error);
    if (code != WALRUS_OK || info.deleted || session->server->consumers == NULL) {
        return code;
    }
    const struct consumer_place place = {
        .topic = service_topic_name(topic), .topic_id = info.id, .group = group, .group_id = group_id};
    return consumer_open(session->server->consumers, session->server->service, &place, consumer, error);
}

enum walrus_code control_open_cursor(struct control_session *session, struct control_handle *handle,
                                     struct service_topic *topic, const char *group,
                                     const struct walrus_consistency *consistency, struct walrus_error *error)
{
    struct walrus_group_info info;
    enum walrus_code code = service_cursor_open(topic, group, consistency, &handle->cursor, error);
    if (code == WALRUS_OK) {
        code = service_group_find(session->server->service, group, &info, error);
    }
    if (code == WALRUS_OK) {
        code = share_consumer(session, topic, group, info.id, &handle->consumer, error);
    }
    if (code != WALRUS_OK) {
        return code;
    }
    handle->has_consistency = consistency != NULL;
    consistency = consistency != NULL ? consistency : &info.consistency;
    handle->at_least_once = consistency->mode == WALRUS_AT_LEAST_ONCE ? consistency->interval_entries : 0;
    handle->consistency = *consistency;
    handle->topic_id = service_topic_id(topic);
    handle->topic_name = strdup(service_topic_name(topic));
    handle->group = strdup(group);
    if (handle->at_least_once > 0) {
        handle->taken = calloc(WALRUS_BATCH_ENTRIES_MAX, sizeof *handle->taken);
    }
    if (handle->topic_name == NULL || handle->group == NULL || (handle->at_least_once > 0 && handle->taken == NULL)) {
        return control_fail_memory(error);
    }
    return WALRUS_OK;
}

enum walrus_code control_call_cursor_open(struct control_session *session, const struct control_request *request,
                                          struct walrus_error *error)
{
    uint64_t number;
    struct control_handle *handle = control_topic_of(session, request);
    struct service_topic *topic = handle->topic;
    handle = control_handle_new(session, &number, error);
    if (handle == NULL) {
        return error->code;
    }
    enum walrus_code code = control_open_cursor(session, handle, topic, request->name,
                                                request->has_consistency ? &request->consistency : NULL, error);
    if (code != WALRUS_OK) {
        (void)control_handle_close(session, handle, NULL);
        return code;
    }
    control_put_number(&session->reply, number);
    return WALRUS_OK;
}

enum walrus_code control_call_cursor_close(struct control_session *session, const struct control_request *request,
                                           struct walrus_error *error)
{
    struct control_handle *cursor = control_cursor_of(session, request);
    enum walrus_code code = control_acknowledge_taken(cursor, error);
    enum walrus_code close_code = control_handle_close(session, cursor, code == WALRUS_OK ? error : NULL);
    return code != WALRUS_OK ? code : close_code;
}

static enum walrus_code read_by_taking(struct control_session *session, struct control_handle *cursor,
                                       const struct walrus_read_limits *wanted, unsigned flags,
                                       struct walrus_error *error)
{
    /* All of a reply comes again when its client is killed: no more than the consistency says. */
    struct walrus_read_limits limits = *wanted;
    if (limits.max_entries == 0 || limits.max_entries > cursor->at_least_once) {
        limits.max_entries = cursor->at_least_once;
    }
    /* What was taken can be given back, so there is no need to keep it. */
    flags &= ~(unsigned)WALRUS_KEEP;
    enum walrus_code code = service_cursor_take(cursor->cursor, &limits, flags, 0, &session->entries, error);
    if (code != WALRUS_OK) {
        return code;
    }
    for (size_t i = 0; i < session->entries.count && i < WALRUS_BATCH_ENTRIES_MAX; i++) {
        cursor->taken[cursor->taken_count++] = session->entries.items[i].sequence;
    }
    return WALRUS_OK;
}

enum walrus_code control_call_cursor_read(struct control_session *session, const struct control_request *request,
                                          struct walrus_error *error)
{
    struct control_handle *cursor = control_cursor_of(session, request);
    if (session->server->read_only && (request->flags & WALRUS_PEEK) == 0) {
        return control_fail_read_only(error);
    }
    enum walrus_code code = control_acknowledge_taken(cursor, error);
    if (code == WALRUS_OK && cursor->at_least_once > 0 && (request->flags & WALRUS_PEEK) == 0) {
        code = read_by_taking(session, cursor, &request->limits, request->flags, error);
    } else if (code == WALRUS_OK) {
        code = service_cursor_read(cursor->cursor, &request->limits, request->flags, &session->entries, error);
    }
    if (code == WALRUS_OK) {
        control_reply_consumed(session, cursor);
    }
    return code;
}

enum walrus_code control_call_cursor_take(struct control_session *session, const struct control_request *request,
                                          struct walrus_error *error)
{
    struct control_handle *cursor = control_cursor_of(session, request);
    enum walrus_code code = control_acknowledge_taken(cursor, error);
    if (code == WALRUS_OK) {
        cursor->lease_ms = request->milliseconds;
        cursor->lease_is_groups = false;
        code = service_cursor_take(cursor->cursor, &request->limits, request->flags, request->milliseconds,
                                  &session->entries, error);
    }
    if (code == WALRUS_OK) {
        control_reply_consumed(session, cursor);
    }
    return code;
}

enum walrus_code control_call_cursor_get(struct control_session *session, const struct control_request *request,
                                         struct walrus_error *error)
{
    uint64_t sequence;
    struct control_handle *cursor = control_cursor_of(session, request);
    enum walrus_code code = service_cursor_get(cursor->cursor, &sequence, error);
    if (code == WALRUS_OK) {
        control_put_number(&session->reply, sequence);
    }
    return code;
}

enum walrus_code control_call_cursor_set(struct control_session *session, const struct control_request *request,
                                         struct walrus_error *error)
{
    struct control_handle *cursor = control_cursor_of(session, request);
    enum walrus_code code = service_cursor_set(cursor->cursor, request->sequence, error);
    if (code == WALRUS_OK) {
        cursor->taken_count = 0; /* theirs no more */
    }
    return code;
}

enum walrus_code control_call_cursor_skip_damage(struct control_session *session, const struct control_request *request,
                                                 struct walrus_error *error)
{
    uint64_t skipped = 0;
    struct control_handle *cursor = control_cursor_of(session, request);
    enum walrus_code code = control_acknowledge_taken(cursor, error);
    if (code == WALRUS_OK) {
        code = service_cursor_skip_damage(cursor->cursor, &skipped, error);
    }
    if (code == WALRUS_OK) {
        control_put_number(&session->reply, skipped);
    }
    return code;
}

enum walrus_code control_call_cursor_acknowledge(struct control_session *session, const struct control_request *request,
                                                 struct walrus_error *error)
{
    struct control_handle *cursor = control_cursor_of(session, request);
    return service_cursor_acknowledge(cursor->cursor, request->sequence, request->count, error);
}

enum walrus_code control_call_cursor_give_back(struct control_session *session, const struct control_request *request,
                                               struct walrus_error *error)
{
    struct control_handle *cursor = control_cursor_of(session, request);
    enum walrus_code code = service_cursor_give_back(cursor->cursor, request->sequence, request->count, error);
    if (code == WALRUS_OK) {
        control_forget_taken(cursor, request->sequence, request->count);
    }
    return code;
}
