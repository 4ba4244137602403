/*
 * control_calls.c - what the control socket does for a request: names, topics, groups, appends, waiting.
 * control_calls_read.c has reading and consuming, control_calls_list.c what there is.
 */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "service/control/control_session.h"

static struct service *service_of(const struct control_session *session)
{
    return session->server->service;
}

static enum walrus_code call_hello(struct control_session *session, const struct control_request *request,
                                   struct walrus_error *error)
{
    if (request->value != CONTROL_VERSION) {
        return service_fail(
            error, WALRUS_E_VERSION, EPROTONOSUPPORT,
            "the daemon uses another version of the control protocol; use the walrus that came with it");
    }
    session->greeted = true;
    control_put_number(&session->reply, CONTROL_VERSION);
    control_put_text(&session->reply, walrus_version());
    control_put_number(&session->reply, (uint64_t)getpid());
    control_put_number(&session->reply, CONTROL_CALL_END);
    return WALRUS_OK;
}

static enum walrus_code call_log_info(struct control_session *session, const struct control_request *request,
                                      struct walrus_error *error)
{
    (void)request;
    struct walrus_log_info info;
    enum walrus_code code = service_log_info(service_of(session), &info, error);
    if (code == WALRUS_OK) {
        control_put_struct(&session->reply, &control_log_info_table, &info);
    }
    return code;
}

static enum walrus_code call_sync(struct control_session *session, const struct control_request *request,
                                  struct walrus_error *error)
{
    (void)request;
    return service_sync(service_of(session), error);
}

/* ---- topics ------------------------------------------------------------------------------------------------------ */

static enum walrus_code call_topic_open(struct control_session *session, const struct control_request *request,
                                        struct walrus_error *error)
{
    struct service_topic *topic = NULL;
    uint64_t number;
    unsigned flags = request->flags;
    struct control_handle *handle = control_handle_new(session, &number, error);
    if (handle == NULL) {
        return error->code;
    }
    bool may_not_make = session->server->read_only && (flags & WALRUS_CREATE) != 0;
    if (may_not_make && (flags & WALRUS_EXCLUSIVE) != 0) {
        return control_fail_read_only(error);
    }
    flags = may_not_make ? flags & ~(unsigned)WALRUS_CREATE : flags;
    enum walrus_code code = service_topic_open(service_of(session), request->name, flags,
                                              request->has_settings ? &request->settings : NULL, &topic, error);
    if (may_not_make && code == WALRUS_E_NOT_FOUND) {
        return control_fail_read_only(error);
    }
    if (code == WALRUS_OK) {
        *handle = (struct control_handle){.topic = topic};
        control_put_number(&session->reply, number);
    }
    return code;
}

static enum walrus_code call_topic_close(struct control_session *session, const struct control_request *request,
                                         struct walrus_error *error)
{
    struct control_handle *topic = control_topic_of(session, request);
    return control_handle_close(session, topic, error);
}

static enum walrus_code call_topic_delete(struct control_session *session, const struct control_request *request,
                                          struct walrus_error *error)
{
    return service_topic_delete(service_of(session), request->name, error);
}

static enum walrus_code call_namespace_remove(struct control_session *session, const struct control_request *request,
                                              struct walrus_error *error)
{
    return service_namespace_remove(service_of(session), request->name, error);
}

static enum walrus_code call_topic_info(struct control_session *session, const struct control_request *request,
                                        struct walrus_error *error)
{
    struct walrus_topic_info info;
    struct control_handle *topic = control_topic_of(session, request);
    enum walrus_code code = service_topic_info(topic->topic, &info, error);
    if (code == WALRUS_OK) {
        control_put_struct(&session->reply, &control_topic_info_table, &info);
    }
    return code;
}

static enum walrus_code call_topic_sync(struct control_session *session, const struct control_request *request,
                                        struct walrus_error *error)
{
    struct control_handle *topic = control_topic_of(session, request);
    return service_topic_sync(topic->topic, error);
}

static enum walrus_code call_topic_trim(struct control_session *session, const struct control_request *request,
                                        struct walrus_error *error)
{
    struct control_handle *topic = control_topic_of(session, request);
    return service_topic_trim(topic->topic, request->sequence, error);
}

static enum walrus_code call_topic_configure(struct control_session *session, const struct control_request *request,
                                             struct walrus_error *error)
{
    struct control_handle *topic = control_topic_of(session, request);
    return service_topic_configure(topic->topic, &request->settings, request->flags, error);
}

/* ---- waiting ----------------------------------------------------------------------------------------------------- */

static void wake_eventfd(void *context)
{
    (void)eventfd_write(*(const int *)context, 1);
}

static uint64_t monotonic_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* True if the server is being handed over. The call then gets no reply, and the successor makes it again. */
static bool leaves_to_successor(struct control_session *session, enum control_call call)
{
    if (session->server->handing_over) {
        session->unanswered.kind = call;
    }
    return session->unanswered.kind != 0;
}

/* As service_topic_wait(), and ends early when the client goes, or asks for something else. */
static enum walrus_code wait_for(struct control_session *session, struct service_topic *topic, int wake_fd,
                                 uint64_t sequence, uint32_t timeout_ms, struct walrus_error *error)
{
    struct pollfd fds[3] = {{.fd = session->fd, .events = POLLIN | POLLRDHUP},
                            {.fd = wake_fd, .events = POLLIN},
                            {.fd = session->server->stop_fd, .events = POLLIN}};
    uint64_t end_ms = monotonic_ms() + timeout_ms;
    for (;;) {
        eventfd_t count;
        enum walrus_code code = service_topic_wait(topic, sequence, 0, error);
        uint64_t now_ms = monotonic_ms();
        if (code != WALRUS_E_TIMED_OUT || fds[0].revents != 0 || (timeout_ms != UINT32_MAX && now_ms >= end_ms)) {
            return code;
        }
        if (fds[2].revents != 0) {
            return leaves_to_successor(session, CONTROL_TOPIC_WAIT) ? WALRUS_OK : code;
        }
        uint64_t left_ms = timeout_ms == UINT32_MAX ? 60 * 1000 : end_ms - now_ms;
        if (poll(fds, 3, left_ms < 60 * 1000 ? (int)left_ms : 60 * 1000) > 0 && fds[1].revents != 0) {
            (void)eventfd_read(wake_fd, &count);
        }
    }
}

/* Sends an empty part of the reply at once and after each wake, until the client goes or asks for something else. */
static enum walrus_code send_wakes(struct control_session *session, int wake_fd)
{
    struct pollfd fds[3] = {{.fd = session->fd, .events = POLLIN | POLLRDHUP},
                            {.fd = wake_fd, .events = POLLIN},
                            {.fd = session->server->stop_fd, .events = POLLIN}};
    eventfd_t count;
    while (fds[0].revents == 0 && fds[2].revents == 0 && control_session_send_part(session)) {
        (void)poll(fds, 3, -1);
        (void)eventfd_read(wake_fd, &count);
    }
    if (fds[0].revents == 0) {
        (void)leaves_to_successor(session, CONTROL_TOPIC_WATCH);
    }
    return WALRUS_OK;
}

static enum walrus_code watch_topic(struct control_session *session, const struct control_request *request,
                                    bool only_once, struct walrus_error *error)
{
    struct control_handle *topic = control_topic_of(session, request);
    struct service_watch *watch;
    int wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (wake_fd < 0) {
        return service_fail(
            error, WALRUS_E_NO_MEMORY, errno,
            "cannot wait for entries: the daemon is out of file descriptors; raise its limit (ulimit -n)");
    }
    enum walrus_code code = service_watch_create(topic->topic, wake_eventfd, &wake_fd, &watch, error);
    if (code == WALRUS_OK) {
        code = only_once ? wait_for(session, topic->topic, wake_fd, request->sequence, request->milliseconds, error)
                         : send_wakes(session, wake_fd);
        service_watch_destroy(watch);
    }
    close(wake_fd);
    return code;
}

static enum walrus_code call_topic_wait(struct control_session *session, const struct control_request *request,
                                        struct walrus_error *error)
{
    return watch_topic(session, request, true, error);
}

static enum walrus_code call_topic_watch(struct control_session *session, const struct control_request *request,
                                         struct walrus_error *error)
{
    return watch_topic(session, request, false, error);
}

/* ---- appending --------------------------------------------------------------------------------------------------- */

static enum walrus_code call_append(struct control_session *session, const struct control_request *request,
                                    struct walrus_error *error)
{
    struct walrus_receipt receipt;
    struct control_handle *topic = control_topic_of(session, request);
    enum walrus_code code =
        service_append(topic->topic, request->payload.data, request->payload.length, request->flags, &receipt, error);
    if (code == WALRUS_OK) {
        control_put_struct(&session->reply, &control_receipt_table, &receipt);
    }
    return code;
}

static enum walrus_code too_many(struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_TOO_MANY, E2BIG, "cannot append a batch of more than %u entries; split it",
                        WALRUS_BATCH_ENTRIES_MAX);
}

static enum walrus_code call_append_batch(struct control_session *session, const struct control_request *request,
                                          struct walrus_error *error)
{
    struct walrus_receipt receipt;
    struct control_handle *topic = control_topic_of(session, request);
    struct control_batch batch = request->batch;
    if (batch.count > WALRUS_BATCH_ENTRIES_MAX) {
        return too_many(error);
    }
    struct walrus_slice *slices = calloc(batch.count + 1, sizeof *slices);
    if (slices == NULL) {
        return control_fail_memory(error);
    }
    for (size_t i = 0; i < batch.count; i++) {
        (void)control_batch_next(&batch, &slices[i]);
    }
    enum walrus_code code = service_append_batch(topic->topic, slices, batch.count, request->flags, &receipt, error);
    if (code == WALRUS_OK) {
        control_put_struct(&session->reply, &control_receipt_table, &receipt);
    }
    free(slices);
    return code;
}

static enum walrus_code call_append_topics(struct control_session *session, const struct control_request *request,
                                           struct walrus_error *error)
{
    struct control_batch batch = request->batch;
    if (batch.count > WALRUS_BATCH_ENTRIES_MAX) {
        return too_many(error);
    }
    struct service_batch_entry *entries = calloc(batch.count + 1, sizeof *entries);
    struct walrus_receipt *receipts = calloc(batch.count + 1, sizeof *receipts);
    if (entries == NULL || receipts == NULL) {
        free(entries);
        free(receipts);
        return control_fail_memory(error);
    }
    for (size_t i = 0; i < batch.count; i++) {
        struct walrus_slice payload;
        uint64_t topic = control_batch_next(&batch, &payload);
        entries[i] = (struct service_batch_entry){
            .topic = session->handles[topic - 1].topic, .data = payload.data, .length = payload.length};
    }
    enum walrus_code code =
        service_append_batch_topics(service_of(session), entries, batch.count, request->flags, receipts, error);
    for (size_t i = 0; code == WALRUS_OK && i < batch.count; i++) {
        control_put_struct(&session->reply, &control_receipt_table, &receipts[i]);
    }
    free(receipts);
    free(entries);
    return code;
}

/* ---- places ------------------------------------------------------------------------------------------------------ */

static enum walrus_code seek(struct control_session *session, const struct control_request *request,
                             struct walrus_error *error,
                             enum walrus_code (*find)(struct service_topic *topic, uint64_t value,
                                                      struct walrus_position *position, struct walrus_error *error))
{
    struct control_handle *topic = control_topic_of(session, request);
    enum walrus_code code = find(topic->topic, request->value, &topic->position, error);
    if (code == WALRUS_OK) {
        control_put_number(&session->reply, topic->position.sequence);
        control_put_number(&session->reply, topic->position.offset);
    }
    return code;
}

static enum walrus_code call_seek_sequence(struct control_session *session, const struct control_request *request,
                                           struct walrus_error *error)
{
    return seek(session, request, error, service_seek_sequence);
}

static enum walrus_code call_seek_offset(struct control_session *session, const struct control_request *request,
                                         struct walrus_error *error)
{
    return seek(session, request, error, service_seek_offset);
}

static enum walrus_code call_seek_time(struct control_session *session, const struct control_request *request,
                                       struct walrus_error *error)
{
    return seek(session, request, error, service_seek_time);
}

/* ---- groups ------------------------------------------------------------------------------------------------------ */

static enum walrus_code
give_consistency(struct control_session *session, const struct control_request *request, struct walrus_error *error,
                 enum walrus_code (*give)(struct service *log, const char *group,
                                          const struct walrus_consistency *consistency, struct walrus_error *error))
{
    return give(service_of(session), request->name, request->has_consistency ? &request->consistency : NULL, error);
}

static enum walrus_code call_group_create(struct control_session *session, const struct control_request *request,
                                          struct walrus_error *error)
{
    return give_consistency(session, request, error, service_group_create);
}

static enum walrus_code call_group_configure(struct control_session *session, const struct control_request *request,
                                             struct walrus_error *error)
{
    return give_consistency(session, request, error, service_group_configure);
}

static enum walrus_code call_group_delete(struct control_session *session, const struct control_request *request,
                                          struct walrus_error *error)
{
    return service_group_delete(service_of(session), request->name, error);
}

static enum walrus_code call_group_find(struct control_session *session, const struct control_request *request,
                                        struct walrus_error *error)
{
    struct walrus_group_info info;
    enum walrus_code code = service_group_find(service_of(session), request->name, &info, error);
    if (code == WALRUS_OK) {
        control_put_struct(&session->reply, &control_group_info_table, &info);
    }
    return code;
}

static enum walrus_code call_cursors_forget_damaged(struct control_session *session,
                                                    const struct control_request *request, struct walrus_error *error)
{
    (void)request;
    uint64_t forgotten;
    enum walrus_code code = service_cursors_forget_damaged(service_of(session), &forgotten, error);
    if (code == WALRUS_OK) {
        control_put_number(&session->reply, forgotten);
    }
    return code;
}

static enum walrus_code call_cursor_delete(struct control_session *session, const struct control_request *request,
                                           struct walrus_error *error)
{
    struct control_handle *topic = control_topic_of(session, request);
    return service_cursor_delete(topic->topic, request->name, error);
}

control_function *control_call_function(uint32_t call)
{
    static control_function *const functions[CONTROL_CALL_END] = {
        [CONTROL_HELLO] = call_hello,
        [CONTROL_LOG_INFO] = call_log_info,
        [CONTROL_SYNC] = call_sync,
        [CONTROL_TOPIC_LIST] = control_call_topic_list,
        [CONTROL_TOPIC_OPEN] = call_topic_open,
        [CONTROL_TOPIC_CLOSE] = call_topic_close,
        [CONTROL_TOPIC_DELETE] = call_topic_delete,
        [CONTROL_TOPIC_INFO] = call_topic_info,
        [CONTROL_TOPIC_SYNC] = call_topic_sync,
        [CONTROL_TOPIC_TRIM] = call_topic_trim,
        [CONTROL_TOPIC_CONFIGURE] = call_topic_configure,
        [CONTROL_TOPIC_WAIT] = call_topic_wait,
        [CONTROL_APPEND] = call_append,
        [CONTROL_APPEND_BATCH] = call_append_batch,
        [CONTROL_APPEND_TOPICS] = call_append_topics,
        [CONTROL_SEEK_SEQUENCE] = call_seek_sequence,
        [CONTROL_SEEK_OFFSET] = call_seek_offset,
        [CONTROL_SEEK_TIME] = call_seek_time,
        [CONTROL_READ_ENTRIES] = control_call_read_entries,
        [CONTROL_READ_STREAM] = control_call_read_stream,
        [CONTROL_SKIP_DAMAGE] = control_call_skip_damage,
        [CONTROL_GROUP_LIST] = control_call_group_list,
        [CONTROL_GROUP_CREATE] = call_group_create,
        [CONTROL_GROUP_CONFIGURE] = call_group_configure,
        [CONTROL_GROUP_DELETE] = call_group_delete,
        [CONTROL_CURSOR_LIST] = control_call_cursor_list,
        [CONTROL_CURSOR_OPEN] = control_call_cursor_open,
        [CONTROL_CURSOR_CLOSE] = control_call_cursor_close,
        [CONTROL_CURSOR_READ] = control_call_cursor_read,
        [CONTROL_CURSOR_TAKE] = control_call_cursor_take,
        [CONTROL_CURSOR_GET] = control_call_cursor_get,
        [CONTROL_CURSOR_SET] = control_call_cursor_set,
        [CONTROL_CURSOR_SKIP_DAMAGE] = control_call_cursor_skip_damage,
        [CONTROL_CURSOR_ACKNOWLEDGE] = control_call_cursor_acknowledge,
        [CONTROL_CURSOR_GIVE_BACK] = control_call_cursor_give_back,
        [CONTROL_CURSOR_DELETE] = call_cursor_delete,
        [CONTROL_CURSORS_FORGET_DAMAGED] = call_cursors_forget_damaged,
        [CONTROL_GROUP_FIND] = call_group_find,
        [CONTROL_TOPIC_REPORTS] = control_call_topic_reports,
        [CONTROL_NAMESPACE_REMOVE] = call_namespace_remove,
        [CONTROL_MUTATE] = control_call_mutate,
        [CONTROL_QUERY] = control_call_query,
        [CONTROL_REQUEST] = control_call_request,
        [CONTROL_TOPIC_WATCH] = call_topic_watch,
        [CONTROL_FULL_REPORTS] = control_call_full_reports,
    };
    return call < CONTROL_CALL_END ? functions[call] : NULL;
}

bool control_call_changes(uint32_t call)
{
    switch (call) {
    case CONTROL_TOPIC_DELETE:
    case CONTROL_TOPIC_TRIM:
    case CONTROL_TOPIC_CONFIGURE:
    case CONTROL_APPEND:
    case CONTROL_APPEND_BATCH:
    case CONTROL_APPEND_TOPICS:
    case CONTROL_GROUP_CREATE:
    case CONTROL_GROUP_CONFIGURE:
    case CONTROL_GROUP_DELETE:
    case CONTROL_CURSOR_TAKE:
    case CONTROL_CURSOR_SET:
    case CONTROL_CURSOR_SKIP_DAMAGE:
    case CONTROL_CURSOR_ACKNOWLEDGE:
    case CONTROL_CURSOR_DELETE:
    case CONTROL_CURSORS_FORGET_DAMAGED:
    case CONTROL_NAMESPACE_REMOVE:
    case CONTROL_MUTATE:
        return true;
    default: /* TOPIC_OPEN and CURSOR_READ look for themselves */
        return false;
    }
}
