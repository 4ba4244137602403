/*
 * control_calls.c - executes one call of the control socket.
 *
 * Apart from HELLO and named requests, every call is decoded into a request (request.h), directly or by the adapter for
 * released calls. The client's rights are checked against the table of operations. Most requests then go to the service
 * as they are, and the table says which results the reply has. The exceptions open or close a handle, or wait.
 *
 * A wait ends early when the client sends anything or goes. During a restart it gets no reply, and the next daemon
 * executes the call again.
 */
#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/socket.h>
#include <unistd.h>

#include <walrus/walrus_metadata.h>

#include "service/base/clock.h"
#include "service/control/control_session.h"
#include "service/released/released_calls.h"

#define LIST_PART_BYTES ((size_t)256 << 10) /* a long list is sent in parts of about this size */
#define REPLY_PART_BYTES ((size_t)1 << 20)  /* the same for the reply to a named request */
#define POLL_MS_MAX 60000

static unsigned rights_of(const struct control_session *session)
{
    return session->rights & (session->server->read_only ? RIGHT_READ : RIGHT_ANY);
}

/* Refuses a client that has none of `rights`. */
static enum walrus_code require(const struct control_session *session, unsigned rights, const char *action,
                                struct walrus_error *error)
{
    if ((rights & rights_of(session)) != 0)
        return WALRUS_OK;
    if ((rights & session->rights) == 0)
        return service_fail(error, WALRUS_E_PERMISSION, EACCES, "this client may not %s", action);
    return service_fail(error, WALRUS_E_READ_ONLY, EROFS,
                        "the log is served read-only (walrusfs -o ro); remount it with -o rw to change it");
}

/* ---- results ----------------------------------------------------------------------------------------------------- */

/* Copying many small payloads costs less than having the kernel gather them. A single one may be large. */
static void put_entries(struct control_session *session, const struct operation_request *request)
{
    const struct walrus_entries *entries = &session->entries;
    assert(entries->count <= WALRUS_BATCH_ENTRIES_MAX); /* the client would drop entries that are consumed */
    wire_put_number(&session->reply, entries->count);
    size_t rows = session->reply.length;
    (void)buffer_extend(&session->reply, entries->count * CONTROL_ENTRY_ROW_BYTES);
    for (size_t i = 0; i < entries->count && !session->reply.failed; i++) {
        const struct walrus_entry *entry = &entries->items[i];
        size_t before = request->is_released ? 0 : walrus_entry_metadata(entry).length + REQUEST_METADATA_LENGTH_BYTES;
        struct walrus_slice bytes = {(const uint8_t *)entry->data - before, before + entry->length};
        uint8_t *row = session->reply.bytes + rows + i * CONTROL_ENTRY_ROW_BYTES;
        wire_store32(row, (uint32_t)entry->length);
        wire_store32(row + 4, (uint32_t)before);
        wire_store64(row + 8, entry->sequence);
        wire_store64(row + 16, entry->offset);
        wire_store64(row + 24, entry->time_ns);
        if (entries->count == 1)
            session->payload = bytes;
        else
            buffer_append(&session->reply, bytes.data, bytes.length);
    }
}

struct listing {
    struct control_session *session;
    const struct row_type *type;
    char *const *names; /* of reports: those that are not ended yet. The reader gets these same pointers */
};

static int put_row(const void *row, void *context)
{
    const struct listing *listing = context;
    struct control_session *session = listing->session;
    /* A replica cannot replace its log during a listing, so there the listing must not wait for the client. */
    if (session->reply.length >= LIST_PART_BYTES && session->fd >= 0 && !service_lookups_wait(session->server->service))
        (void)control_session_send_part(session);
    row_put(&session->reply, listing->type, row);
    return session->reply.failed;
}

static void put_topic_report(const char *name, const struct walrus_topic_info *info, void *context)
{
    struct listing *listing = context;
    for (; *listing->names != name; listing->names++)
        wire_put_number(&listing->session->reply, 0); /* ends the cursors, or stands for a topic that is not there */
    wire_put_number(&listing->session->reply, 1);
    (void)put_row(info, &(struct listing){listing->session, &row_topic_info});
}

static int put_cursor_report(const struct service_cursor_report *report, void *context)
{
    const struct listing *listing = context;
    wire_put_number(&listing->session->reply, 1);
    return put_row(listing->type == &row_cursor ? (const void *)&report->cursor : report, context);
}

static enum walrus_code report_topics(struct control_session *session, struct operation_request *request,
                                      struct walrus_error *error)
{
    struct listing listing = {session, request->is_brief ? &row_cursor : &row_report};
    const struct service_report_reader reader = {
        .topic = put_topic_report, .report = put_cursor_report, .context = &listing};
    struct buffer list = {0};
    while (request->name_list.left > 0) {
        const char *name = row_get_text(&request->name_list);
        buffer_append(&list, &name, sizeof name);
    }
    char *const *names = listing.names = (void *)list.bytes;
    size_t count = list.length / sizeof *names;
    bool may_wait = service_thread_may_wait(true);
    enum walrus_code code = list.failed ? request_fail_memory(error)
                                        : service_topic_reports(session->server->service, names, count, &reader, error);
    (void)service_thread_may_wait(may_wait);
    for (size_t i = count > 0 ? (size_t)(listing.names - names) : 0; i < count; i++)
        wire_put_number(&session->reply, 0);
    buffer_free(&list);
    return code;
}

/* ---- handles ----------------------------------------------------------------------------------------------------- */

static struct service_topic *find_topic(void *session, uint64_t number)
{
    const struct control_handle *handle = control_handle_find(session, number);
    return handle != NULL ? handle->topic : NULL;
}

static struct service_cursor *find_cursor(void *session, uint64_t number)
{
    const struct control_handle *handle = control_handle_find(session, number);
    return handle != NULL && handle->consumer != NULL ? consumer_cursor(handle->consumer) : NULL;
}

/* A client that may not create a topic can still open one that exists, with the same flags. */
static enum walrus_code open_topic(struct control_session *session, const struct mutation *open,
                                   struct control_handle *handle, struct walrus_error *error)
{
    const struct operation_type *create = operation_of(MUTATION_TOPIC_CREATE);
    bool is_denied = (open->flags & WALRUS_CREATE) != 0 && (create->rights & rights_of(session)) == 0;
    enum walrus_code code = WALRUS_E_NOT_FOUND;
    if (!is_denied || (open->flags & WALRUS_EXCLUSIVE) == 0)
        code = service_topic_open(session->server->service, open->name,
                                  is_denied ? open->flags & ~(unsigned)WALRUS_CREATE : open->flags,
                                  open->has_settings ? &open->settings : NULL, &handle->topic, error);
    return is_denied && code == WALRUS_E_NOT_FOUND ? require(session, create->rights, create->name, error) : code;
}

static enum walrus_code open_handle(struct control_session *session, const struct operation_request *request,
                                    struct walrus_error *error)
{
    const struct mutation *open = &request->arguments;
    uint64_t number;
    struct control_handle *handle = control_handle_new(session, &number, error);
    if (handle == NULL)
        return error->code;
    const struct consumer_config config = {.service = session->server->service,
                                           .topic = open->topic,
                                           .style = CONSUMER_REMOTE,
                                           .group = open->name,
                                           .consistency = open->has_consistency ? &open->consistency : NULL};
    wire_put_number(&session->reply, number);
    return (request->results & RESULT_TOPIC) != 0 ? open_topic(session, open, handle, error)
                                                  : consumer_open(&config, &handle->consumer, error);
}

/* A client that closes its cursor has received its last read. */
static enum walrus_code close_cursor(struct control_session *session, struct control_handle *cursor,
                                     struct walrus_error *error)
{
    enum walrus_code code = consumer_confirm(cursor->consumer, error);
    enum walrus_code close_code = control_handle_close(session, cursor, code == WALRUS_OK ? error : NULL);
    return code != WALRUS_OK ? code : close_code;
}

/* ---- waiting ----------------------------------------------------------------------------------------------------- */

static void wake_eventfd(void *fd)
{
    (void)eventfd_write(*(const int *)fd, 1);
}

/* Waits for a change of the topic, or for `timeout_ms`. False if the client or the server has ended the wait. */
static bool await_change(struct control_session *session, int wake_fd, int timeout_ms)
{
    struct pollfd fds[3] = {{.fd = session->fd, .events = POLLIN | POLLRDHUP},
                            {.fd = session->server->stop_fd, .events = POLLIN},
                            {.fd = wake_fd, .events = POLLIN}};
    (void)poll(fds, 3, timeout_ms);
    (void)eventfd_read(wake_fd, &(eventfd_t){0});
    session->leaves = fds[0].revents == 0 && fds[1].revents != 0 && session->server->handing_over;
    return fds[0].revents == 0 && fds[1].revents == 0;
}

static enum walrus_code wait_for_entry(struct control_session *session, const struct mutation *wait, int wake_fd,
                                       struct walrus_error *error)
{
    uint64_t end_ms = wait->lease_ms == UINT32_MAX ? UINT64_MAX : monotonic_ms() + wait->lease_ms;
    for (bool goes_on = true;;) {
        enum walrus_code code = service_topic_wait(wait->topic, wait->sequence, 0, error);
        uint64_t now_ms = monotonic_ms();
        if (code != WALRUS_E_TIMED_OUT || !goes_on || now_ms >= end_ms)
            return code;
        goes_on = await_change(session, wake_fd, (int)MIN(end_ms - now_ms, POLL_MS_MAX));
    }
}

/* QUERY_TOPIC_WATCH sends an empty part of its reply at once, and another one after each change. */
static enum walrus_code watch_topic(struct control_session *session, const struct operation_request *request,
                                    struct walrus_error *error)
{
    struct service_watch *watch = NULL;
    int wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (wake_fd < 0)
        return service_fail(
            error, WALRUS_E_NO_MEMORY, errno,
            "cannot wait for entries: the daemon is out of file descriptors; raise its limit (ulimit -n)");
    enum walrus_code code = service_watch_create(request->arguments.topic, wake_eventfd, &wake_fd, &watch, error);
    if (code == WALRUS_OK && request->number == READ_OPERATION(QUERY_TOPIC_WAIT)) {
        code = wait_for_entry(session, &request->arguments, wake_fd, error);
    } else {
        while (code == WALRUS_OK && control_session_send_part(session) && await_change(session, wake_fd, -1)) {
        }
    }
    service_watch_destroy(watch);
    close(wake_fd);
    return code;
}

/* ---- reads and changes ------------------------------------------------------------------------------------------- */

/* A client's position is never trusted. The handle keeps the last one, so that reading on needs no seek. */
static enum walrus_code find_position(struct control_handle *topic, struct walrus_position wanted,
                                      struct walrus_error *error)
{
    if (topic->position.sequence == wanted.sequence && topic->position.offset == wanted.offset)
        return WALRUS_OK;
    topic->position = (struct walrus_position){0};
    return service_seek_sequence(topic->topic, wanted.sequence, &topic->position, error);
}

static enum walrus_code read_stream(struct control_session *session, const struct operation_request *request,
                                    struct walrus_error *error)
{
    const struct mutation *read = &request->arguments;
    struct control_handle *topic = control_handle_find(session, request->topic_number);
    size_t got = 0;
    void *room = buffer_reserve(&session->reply, read->count);
    enum walrus_code code = room == NULL ? request_fail_memory(error)
                                         : service_read_stream(topic->topic, &topic->stream_position, read->sequence,
                                                               room, read->count, &got, error);
    session->reply.length += got;
    return code;
}

static enum walrus_code answer_query(struct control_session *session, const struct operation_request *request,
                                     struct walrus_error *error)
{
    const struct operation_type *operation = operation_of(request->number);
    struct control_handle *topic = control_handle_find(session, request->topic_number);
    struct listing listing = {session, operation->row};
    struct query query = request_to_query(request);
    union any_row row = {0};
    enum walrus_code code = WALRUS_OK;
    query.position = topic != NULL ? &topic->position : NULL;
    query.context = &listing;
    if ((request->results & RESULT_ROWS) != 0)
        query.visit = put_row;
    else if ((request->results & RESULT_ENTRIES) != 0)
        query.entries = &session->entries;
    else
        query.row = &row;
    if (topic != NULL && (operation->fields & FIELD_POSITION) != 0)
        code = find_position(topic, request->position, error);
    /* A command must see the settings that an earlier command has changed through another node. */
    if (query.kind == QUERY_SPACE || query.kind == QUERY_GROUP_QUEUE)
        code = service_barrier(session->server->service, BARRIER_NAMES, error);
    if (code != WALRUS_OK || (code = service_query(session->server->service, &query, error)) != WALRUS_OK)
        return code;
    if (topic != NULL && (request->results & RESULT_POSITION) != 0) {
        wire_put_number(&session->reply, topic->position.sequence);
        wire_put_number(&session->reply, topic->position.offset);
    }
    if ((request->results & RESULT_NUMBER) != 0)
        wire_put_number(&session->reply, row.number);
    if ((request->results & RESULT_ENTRIES) != 0)
        put_entries(session, request);
    if ((request->results & RESULT_ROW) != 0)
        row_put(&session->reply, operation->row, &row);
    return WALRUS_OK;
}

static enum walrus_code submit_change(struct control_session *session, const struct operation_request *request,
                                      struct walrus_error *error)
{
    const struct control_handle *cursor = control_handle_find(session, request->cursor_number);
    struct mutation mutation = request->arguments;
    size_t receipt_count = request_receipt_count(request);
    struct walrus_receipt only;
    struct walrus_receipt *receipts = receipt_count > 1 ? calloc(receipt_count, sizeof *receipts) : &only;
    uint64_t number = 0;
    /* A client must not set the time or the owner of a change, nor make it count as another session's. */
    assert(mutation.session == 0 && mutation.stamp.time_ns == 0 && mutation.stamp.first_id == 0);
    if (receipts == NULL)
        return request_fail_memory(error);
    mutation.result =
        (struct mutation_result){.number = &number,
                                 .receipts = receipt_count > 0 ? receipts : NULL,
                                 .entries = (request->results & RESULT_ENTRIES) != 0 ? &session->entries : NULL};
    enum walrus_code code = cursor != NULL ? consumer_submit(cursor->consumer, &mutation, error)
                                           : service_submit(session->server->service, &mutation, error);
    if (code == WALRUS_OK && (request->results & RESULT_NUMBER) != 0)
        wire_put_number(&session->reply, number);
    for (size_t i = 0; code == WALRUS_OK && i < receipt_count; i++)
        row_put(&session->reply, &row_receipt, &receipts[i]);
    if (code == WALRUS_OK && (request->results & RESULT_ENTRIES) != 0)
        put_entries(session, request);
    if (receipts != &only)
        free(receipts);
    return code;
}

enum walrus_code control_operate(struct control_session *session, struct operation_request *request,
                                 struct walrus_error *error)
{
    const struct operation_type *operation = operation_of(request->number);
    enum walrus_code code = require(session, operation->rights, operation->name, error);
    if (code != WALRUS_OK)
        return code;
    if ((request->results & (RESULT_TOPIC | RESULT_CURSOR)) != 0)
        return open_handle(session, request, error);
    /* A released client knows no partitions, so it has not checked that the topic is none. */
    if (request->is_released && request->number == MUTATION_TOPIC_DELETE)
        return service_topic_delete(session->server->service, request->arguments.name, error);
    struct control_handle *cursor = control_handle_find(session, request->cursor_number);
    switch (request->number) {
    case MUTATION_CURSOR_CLOSE:
        return close_cursor(session, cursor, error);
    case READ_OPERATION(QUERY_TOPIC_CLOSE):
        return control_handle_close(session, control_handle_find(session, request->topic_number), error);
    case READ_OPERATION(QUERY_TOPIC_WAIT):
    case READ_OPERATION(QUERY_TOPIC_WATCH):
        return watch_topic(session, request, error);
    case READ_OPERATION(QUERY_STREAM):
        return read_stream(session, request, error);
    case READ_OPERATION(QUERY_TOPIC_REPORTS):
        return report_topics(session, request, error);
    case READ_OPERATION(QUERY_CURSOR_PEEK): /* like any read, it confirms the read before it */
        request_set_operation(request, MUTATION_CURSOR_READ);
        request->arguments.flags |= WALRUS_PEEK;
        break;
    default:
        break;
    }
    if (!request_is_read(request))
        return submit_change(session, request, error);
    if (cursor != NULL)
        consumer_lock(cursor->consumer);
    code = answer_query(session, request, error);
    if (cursor != NULL)
        consumer_unlock(cursor->consumer);
    return code;
}

/* ---- the calls --------------------------------------------------------------------------------------------------- */

static enum walrus_code greet(struct control_session *session, struct wire_reader *body, struct walrus_error *error)
{
    struct stat directory;
    uint64_t version = wire_number(body);
    if (body->failed || body->left != 0)
        return request_fail_malformed(error);
    if (version != CONTROL_VERSION)
        return service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT, CONTROL_OTHER_VERSION);
    /* In this order: either the server sees this client, or the client finds no daemon and opens the log itself. */
    session->server->last_hello_ms = monotonic_ms();
    if (session->server->stopping)
        (void)shutdown(session->fd, SHUT_RDWR);
    session->greeted = true;
    wire_put_number(&session->reply, CONTROL_VERSION);
    row_put_text(&session->reply, walrus_version());
    wire_put_number(&session->reply, (uint64_t)getpid());
    wire_put_number(&session->reply, CONTROL_CALL_END);
    if (fstat(session->server->directory_fd, &directory) == 0)
        wire_put_number(&session->reply, directory.st_ino);
    return WALRUS_OK;
}

static enum walrus_code answer_named(struct control_session *session, struct wire_reader *body,
                                     struct walrus_error *error)
{
    struct service *service = session->server->service;
    const char *name = row_get_text(body);
    const struct service_offer *offer = service_find_offer(service, name);
    struct service_reply reply = {0};
    if (body->failed)
        return request_fail_malformed(error);
    enum walrus_code code =
        require(session, offer != NULL && offer->changes ? RIGHT_ADMIN : RIGHT_READ, "send this request", error);
    if (code == WALRUS_OK)
        code = service_answer(service, &session->caller, name, &(struct walrus_slice){body->at, body->left}, &reply,
                              error);
    for (size_t sent = 0; code == WALRUS_OK && sent < reply.length && (sent == 0 || control_session_send_part(session));
         sent += REPLY_PART_BYTES)
        buffer_append(&session->reply, (const char *)reply.data + sent, MIN(reply.length - sent, REPLY_PART_BYTES));
    free(reply.data);
    return code;
}

enum walrus_code control_decode(struct control_session *session, uint32_t call, struct operation_request *request,
                                struct walrus_error *error)
{
    struct operation_source source = {
        {.at = session->body.bytes, .left = session->body.length}, find_topic, find_cursor, session};
    *request = (struct operation_request){.is_released = call != CONTROL_OPERATE};
    if (call == CONTROL_OPERATE)
        return request_decode(&source, request, error);
    enum walrus_code code =
        released_call_writes(call) ? require(session, RIGHT_WRITE | RIGHT_ADMIN, "change the log", error) : WALRUS_OK;
    return code == WALRUS_OK ? released_decode(call, &source, request, error) : code;
}

enum walrus_code control_execute(struct control_session *session, uint32_t call, struct walrus_error *error)
{
    struct wire_reader body = {.at = session->body.bytes, .left = session->body.length};
    struct operation_request request;
    if (call == CONTROL_HELLO)
        return greet(session, &body, error);
    if (!session->greeted)
        return service_fail(error, WALRUS_E_INVALID, EPROTO, "the first request on the control socket must be HELLO");
    if (call == CONTROL_REQUEST)
        return answer_named(session, &body, error);
    enum walrus_code code = control_decode(session, call, &request, error);
    if (code == WALRUS_OK)
        code = control_operate(session, &request, error);
    free(request.storage);
    return code;
}
