#include "service/control/control_session.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "service/consumer/consumer.h"

#define SMALL_BODY_BYTES ((size_t)1 << 20) /* kept from request to request; more is shared by all clients */
#define READ_KEPT_BYTES ((size_t)2 * CONTROL_READ_BYTES_MAX) /* of memory for what a read returns */
#define LARGE_BYTES_MAX ((size_t)2 * CONTROL_BODY_MAX) /* of all clients together */
#define FIRST_BODY_BYTES ((size_t)16 << 10)

enum walrus_code control_fail_read_only(struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_READ_ONLY, EROFS,
                        "the log is served read-only (walrusfs -o ro); remount it with -o rw to change it");
}

enum walrus_code control_fail_memory(struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_NO_MEMORY, ENOMEM, "the daemon is out of memory; try again later");
}

/* ---- sending ----------------------------------------------------------------------------------------------------- */

static bool send_parts(int fd, struct iovec *parts, size_t count)
{
    while (count > 0) {
        struct msghdr message = {.msg_iov = parts, .msg_iovlen = count};
        ssize_t sent = sendmsg(fd, &message, MSG_NOSIGNAL);
        if (sent < 0 && errno == EINTR) {
            continue;
        }
        if (sent < 0) {
            return false;
        }
        size_t done = (size_t)sent;
        while (count > 0 && done >= parts->iov_len) {
            done -= parts->iov_len;
            parts++;
            count--;
        }
        if (count > 0) {
            parts->iov_base = (uint8_t *)parts->iov_base + done;
            parts->iov_len -= done;
        }
    }
    return true;
}

static bool send_reply(struct control_session *session, uint32_t flags)
{
    uint8_t head[CONTROL_HEADER_BYTES];
    uint64_t length = session->reply.used + session->payload.iov_len;
    struct control_header header = {.body_bytes = (uint32_t)length, .kind = WALRUS_OK, .flags = flags};
    struct iovec parts[3] = {{.iov_base = head, .iov_len = sizeof head},
                             {.iov_base = session->reply.data, .iov_len = session->reply.used},
                             session->payload};
    if (length > CONTROL_BODY_MAX) {
        return false; /* no read returns that much */
    }
    control_header_encode(&header, head);
    return send_parts(session->fd, parts, 3);
}

bool control_session_send_part(struct control_session *session)
{
    bool sent = !session->reply.failed && send_reply(session, CONTROL_MORE);
    session->reply.used = 0;
    return sent;
}

bool control_send_error(int fd, const struct walrus_error *error)
{
    uint8_t head[CONTROL_HEADER_BYTES];
    struct control_writer body = {0};
    control_put_struct(&body, &control_error_table, error);
    struct control_header header = {.body_bytes = body.failed ? 0 : (uint32_t)body.used, .kind = error->code};
    struct iovec parts[2] = {{.iov_base = head, .iov_len = sizeof head},
                             {.iov_base = body.data, .iov_len = header.body_bytes}};
    control_header_encode(&header, head);
    bool sent = send_parts(fd, parts, 2);
    control_writer_fini(&body);
    return sent;
}

/* ---- receiving --------------------------------------------------------------------------------------------------- */

static bool receive(int fd, uint8_t *bytes, size_t length)
{
    while (length > 0) {
        ssize_t got = recv(fd, bytes, length, 0);
        if (got < 0 && errno == EINTR) {
            continue;
        }
        if (got <= 0) {
            return false;
        }
        bytes += got;
        length -= (size_t)got;
    }
    return true;
}

static bool reserve_large(struct control_server *server, size_t bytes)
{
    if (atomic_fetch_add(&server->large_bytes, bytes) + bytes <= LARGE_BYTES_MAX) {
        return true;
    }
    atomic_fetch_sub(&server->large_bytes, bytes);
    return false;
}

static void release_large(struct control_server *server, size_t bytes)
{
    atomic_fetch_sub(&server->large_bytes, bytes);
}

static bool grow_body(struct control_session *session, size_t capacity)
{
    size_t reserve = capacity > SMALL_BODY_BYTES ? capacity - session->body_reserved : 0;
    if (reserve > 0 && !reserve_large(session->server, reserve)) {
        return false;
    }
    uint8_t *body = realloc(session->body, capacity);
    if (body == NULL) {
        release_large(session->server, reserve);
        return false;
    }
    session->body = body;
    session->body_capacity = capacity;
    session->body_reserved += reserve;
    return true;
}

/* What large messages took goes back. */
static void shrink(struct control_session *session)
{
    if (session->body_capacity > SMALL_BODY_BYTES) {
        free(session->body);
        session->body = NULL;
        session->body_capacity = 0;
        release_large(session->server, session->body_reserved);
        session->body_reserved = 0;
    }
    if (session->reply.capacity > READ_KEPT_BYTES) {
        control_writer_fini(&session->reply);
    }
    if (session->entries.buffer_capacity > READ_KEPT_BYTES) {
        walrus_entries_free(&session->entries);
    }
}

/* Memory comes with the bytes, not with the promise of them: a length alone costs nothing. */
static bool receive_body(struct control_session *session, size_t length, struct walrus_error *error)
{
    size_t have = 0;
    while (have < length) {
        size_t capacity = session->body_capacity;
        if (have == capacity) {
            capacity = capacity * 2 > FIRST_BODY_BYTES ? capacity * 2 : FIRST_BODY_BYTES;
            if (!grow_body(session, capacity < length ? capacity : length)) {
                service_fail(
                    error, WALRUS_E_NO_MEMORY, ENOMEM,
                    "the daemon has no memory for a request of %zu bytes; send less at once, or try again later",
                    length);
                return false;
            }
            capacity = session->body_capacity;
        }
        size_t wanted = capacity < length ? capacity - have : length - have;
        if (!receive(session->fd, session->body + have, wanted)) {
            return false;
        }
        have += wanted;
    }
    return true;
}

/* False when the connection is at its end; with a code in `error` the client is told why. */
static bool receive_request(struct control_session *session, struct control_header *header, struct walrus_error *error)
{
    uint8_t head[CONTROL_HEADER_BYTES];
    if (!receive(session->fd, head, sizeof head)) {
        return false;
    }
    control_header_decode(head, header);
    if (!control_request_may_begin(header)) {
        service_fail(error, WALRUS_E_INVALID, EPROTO, "the daemon received an unknown request on its control socket");
        return false;
    }
    return receive_body(session, header->body_bytes, error);
}

/* ---- handles ----------------------------------------------------------------------------------------------------- */

static void lock_consumer(struct control_session *session, struct consumer *consumer)
{
    if (consumer != NULL && session->locked == NULL) {
        consumer_lock(consumer);
        session->locked = consumer;
    }
}

static void unlock_consumer(struct control_session *session)
{
    if (session->locked != NULL) {
        consumer_unlock(session->locked);
        session->locked = NULL;
    }
}

static bool has_topic(const struct control_session *session, uint64_t number)
{
    return number > 0 && number <= session->handle_count && session->handles[number - 1].topic != NULL;
}

static bool has_cursor(const struct control_session *session, uint64_t number)
{
    return number > 0 && number <= session->handle_count && session->handles[number - 1].cursor != NULL;
}

bool control_session_has(const struct control_session *session, const struct control_request *request)
{
    struct control_batch batch = request->batch;
    struct walrus_slice entry;
    bool has_all = (request->topic == 0 || has_topic(session, request->topic)) &&
                   (request->cursor == 0 || has_cursor(session, request->cursor));
    if (batch.names_topics && batch.count <= WALRUS_BATCH_ENTRIES_MAX) {
        for (size_t i = 0; i < batch.count && has_all; i++) {
            has_all = has_topic(session, control_batch_next(&batch, &entry));
        }
    }
    return has_all;
}

struct control_handle *control_topic_of(struct control_session *session, const struct control_request *request)
{
    return &session->handles[request->topic - 1];
}

struct control_handle *control_cursor_of(struct control_session *session, const struct control_request *request)
{
    struct control_handle *handle = &session->handles[request->cursor - 1];
    lock_consumer(session, handle->consumer);
    return handle;
}

static bool grow_handles(struct control_session *session)
{
    size_t count = session->handle_count * 2 > 8 ? session->handle_count * 2 : 8;
    struct control_handle *handles = realloc(session->handles, count * sizeof *handles);
    if (handles == NULL) {
        return false;
    }
    memset(handles + session->handle_count, 0, (count - session->handle_count) * sizeof *handles);
    session->handles = handles;
    session->handle_count = count;
    return true;
}

struct control_handle *control_handle_at(struct control_session *session, uint64_t number)
{
    if (number == 0 || number > CONTROL_HANDLES_MAX || has_topic(session, number) || has_cursor(session, number)) {
        return NULL;
    }
    while (session->handle_count < number) {
        if (!grow_handles(session)) {
            return NULL;
        }
    }
    return &session->handles[number - 1];
}

struct control_handle *control_handle_new(struct control_session *session, uint64_t *number, struct walrus_error *error)
{
    for (; session->first_free < session->handle_count; session->first_free++) {
        struct control_handle *handle = &session->handles[session->first_free];
        if (handle->topic == NULL && handle->cursor == NULL) {
            *number = session->first_free + 1;
            return handle;
        }
    }
    if (session->handle_count == CONTROL_HANDLES_MAX) {
        service_fail(error, WALRUS_E_TOO_MANY, EMFILE,
                     "too many topics and cursors are open; the daemon allows %u for each connection",
                     CONTROL_HANDLES_MAX);
        return NULL;
    }
    *number = session->handle_count + 1;
    if (!grow_handles(session)) {
        control_fail_memory(error);
        return NULL;
    }
    return &session->handles[*number - 1];
}

enum walrus_code control_handle_close(struct control_session *session, struct control_handle *handle,
                                      struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    size_t index = (size_t)(handle - session->handles);
    session->first_free = index < session->first_free ? index : session->first_free;
    if (handle->cursor != NULL) {
        lock_consumer(session, handle->consumer);
        code = service_cursor_close(handle->cursor, error);
        unlock_consumer(session);
    }
    if (handle->consumer != NULL) {
        (void)consumer_close(session->server->consumers, handle->consumer, NULL, NULL);
    }
    service_topic_close(handle->topic);
    free(handle->taken);
    free(handle->topic_name);
    free(handle->group);
    *handle = (struct control_handle){0};
    return code;
}

static void close_handles(struct control_session *session)
{
    /* Cursors first, since they belong to topics. */
    for (size_t i = 0; i < session->handle_count; i++) {
        if (session->handles[i].cursor != NULL) {
            (void)control_handle_close(session, &session->handles[i], NULL);
        }
    }
    for (size_t i = 0; i < session->handle_count; i++) {
        (void)control_handle_close(session, &session->handles[i], NULL);
    }
    free(session->handles);
}

/* ---- serving ----------------------------------------------------------------------------------------------------- */

/* False ends the connection. */
static bool answer(struct control_session *session, const struct control_header *header)
{
    struct control_request request;
    struct walrus_error error = {0};
    session->reply.used = 0;
    session->reply.failed = false;
    session->payload = (struct iovec){0};
    if (!session->greeted && header->kind != CONTROL_HELLO) {
        service_fail(&error, WALRUS_E_INVALID, EPROTO, "the first request on the control socket must be HELLO");
        (void)control_send_error(session->fd, &error);
        return false;
    }
    enum walrus_code code;
    if (session->server->read_only && control_call_changes(header->kind)) {
        code = control_fail_read_only(&error);
    } else if (control_request_decode(header->kind, session->body, header->body_bytes, &request) &&
               control_session_has(session, &request)) {
        code = control_call_function(header->kind)(session, &request, &error);
        unlock_consumer(session);
        if (session->unanswered.kind != 0) {
            session->unanswered = *header;
            return false;
        }
    } else {
        service_fail(&error, WALRUS_E_INVALID, EPROTO, "the daemon received a malformed request on its control socket");
        (void)control_send_error(session->fd, &error);
        return false;
    }
    if (code == WALRUS_OK && session->reply.failed) {
        /* The end of the connection, so that nothing counts as delivered that was not. */
        control_fail_memory(&error);
        (void)control_send_error(session->fd, &error);
        return false;
    }
    bool sent = code == WALRUS_OK ? send_reply(session, 0) : control_send_error(session->fd, &error);
    shrink(session);
    return sent;
}

/* Waits for the next request. True if the server is being handed over: the successor is to read that request. */
static bool must_hand_over(const struct control_session *session)
{
    struct pollfd fds[2] = {{.fd = session->fd, .events = POLLIN}, {.fd = session->server->stop_fd, .events = POLLIN}};
    while (poll(fds, 2, -1) < 0 && errno == EINTR) {
    }
    return session->server->handing_over;
}

bool control_session_serve(struct control_session *session)
{
    struct control_header header = session->unanswered;
    struct walrus_error error = {0};
    session->unanswered.kind = 0;
    bool goes_on = header.kind == 0 || answer(session, &header);
    while (goes_on) {
        if (must_hand_over(session)) {
            return true;
        }
        goes_on = receive_request(session, &header, &error) && answer(session, &header);
    }
    if (error.code != WALRUS_OK) {
        (void)control_send_error(session->fd, &error);
    }
    return session->unanswered.kind != 0;
}

void control_session_end(struct control_session *session)
{
    service_caller_end(&session->caller);
    close_handles(session);
    release_large(session->server, session->body_reserved);
    free(session->body);
    control_writer_fini(&session->reply);
    walrus_entries_free(&session->entries);
}
