/*
 * control_calls.c - executes one call of the control socket.
 *
 * Apart from HELLO, WATCH_LOG, AWAIT_JOB and named requests, every call is decoded into a request (request.h).
 * request_execute() runs it, unless it waits.
 *
 * A wait ends early when the client sends anything or goes. During a restart it gets no reply, and the next daemon
 * executes the call again.
 */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/socket.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/spare.h"
#include "service/control/control_session.h"
#include "service/core/outcomes.h"
#include "service/request/reply.h"

#define LIST_PART_BYTES ((size_t)256 << 10) /* a long list is sent in parts of about this size */
#define REPLY_PART_BYTES ((size_t)1 << 20)  /* the same for the reply to a named request */
#define POLL_MS_MAX 60000
#define CHANGES_REST_MS 2U /* so that a fast writer does not wake a thread for each entry */

static struct request_caller caller_of(struct control_session *session)
{
    return (struct request_caller){session->server->service, RIGHT_ANY, session->server->read_only, &session->handles};
}

static enum walrus_code require(struct control_session *session, unsigned rights, const char *action,
                                struct walrus_error *error)
{
    const struct request_caller caller = caller_of(session);
    return request_require(&caller, rights, action, error);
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
static void send_changes(struct control_session *session, int wake_fd)
{
    struct control_server *server = session->server;
    bool is_uncounted = server->watches++ < server->watches_max;
    if (!is_uncounted)
        server->watches--;
    while (control_session_send_part(session) && await_change(session, wake_fd, -1)) {
    }
    if (is_uncounted)
        server->watches--;
}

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
    if (code == WALRUS_OK && request->number == READ_OPERATION(QUERY_TOPIC_WAIT))
        code = wait_for_entry(session, &request->arguments, wake_fd, error);
    else if (code == WALRUS_OK)
        send_changes(session, wake_fd);
    service_watch_destroy(watch);
    close(wake_fd);
    return code;
}

/* Each part of the reply has the bits of log_changes.h that were set since the part before. */
static enum walrus_code watch_log(struct control_session *session, struct walrus_error *error)
{
    struct control_server *server = session->server;
    struct log_watcher watcher = {.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
    if (watcher.wake_fd < 0)
        return service_fail(error, WALRUS_E_NO_MEMORY, errno, "cannot watch the log: the daemon is out of descriptors");
    enum walrus_code code = log_watchers_add(&server->log_watchers, server->service, &watcher, error);
    while (code == WALRUS_OK && await_change(session, watcher.wake_fd, -1)) {
        for (unsigned i = 0; i < LOG_CHANGE_WORDS; i++)
            wire_put_number(&session->reply, atomic_exchange(&watcher.changes.words[i], 0));
        if (!control_session_send_part(session))
            break;
        sleep_ms(CHANGES_REST_MS);
    }
    log_watchers_remove(&server->log_watchers, server->service, &watcher);
    close(watcher.wake_fd);
    return code;
}

static enum walrus_code await_job(struct control_session *session, struct wire_reader *body, struct walrus_error *error)
{
    struct service_topic *topic = handles_topic(&session->handles, wire_number(body));
    struct service_watch *watch = nullptr;
    struct walrus_awaited_job job = {0};
    (void)snprintf(job.group, sizeof job.group, "%s", row_get_text(body));
    job.sequence = wire_number(body);
    job.until_failure = wire_number(body) != 0;
    const uint64_t timeout_ms = wire_number(body);
    if (body->failed || body->left != 0 || topic == nullptr)
        return request_fail_malformed(error);
    int wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (wake_fd < 0)
        return service_fail(error, WALRUS_E_NO_MEMORY, errno,
                            "cannot wait for a job: the daemon is out of descriptors");
    enum walrus_code code = service_watch_job(topic, &job, wake_eventfd, &wake_fd, &watch, error);
    if (code == WALRUS_OK)
        (void)await_change(session, wake_fd, (int)MIN(timeout_ms, POLL_MS_MAX));
    service_watch_destroy(watch);
    close(wake_fd);
    return code;
}

/* ---- the calls --------------------------------------------------------------------------------------------------- */

/* A replica cannot replace its log during a listing, so there the listing must not wait for the client. */
static void send_long_list(void *context)
{
    struct control_session *session = context;
    if (session->reply.length >= LIST_PART_BYTES && session->fd >= 0 && !service_lookups_wait(session->server->service))
        (void)control_session_send_part(session);
}

static uint32_t pid_of_client(const struct control_session *session)
{
    struct ucred peer;
    socklen_t length = sizeof peer;
    return getsockopt(session->fd, SOL_SOCKET, SO_PEERCRED, &peer, &length) == 0 ? (uint32_t)peer.pid : 0;
}

/* Workers stay for long, so they must leave room for an operator's commands. */
static bool admit_consumer(struct control_session *session)
{
    if (session->is_consumer || session->fd < 0)
        return true;
    session->is_consumer = session->server->consumers++ < session->server->consumers_max;
    if (!session->is_consumer)
        session->server->consumers--;
    return session->is_consumer;
}

static enum walrus_code operate(struct control_session *session, const struct operation_request *request,
                                struct walrus_error *error)
{
    struct request_caller caller = caller_of(session);
    struct reply reply = {&session->reply, &session->entries, &session->payload, send_long_list, session};
    if (request->number == MUTATION_CURSOR_OPEN && !admit_consumer(session))
        return service_fail(
            error, WALRUS_E_NO_MEMORY, EMFILE,
            "the daemon has reached its limit of %u consumers; stop some, or raise its limit of open files",
            session->server->consumers_max);
    if (request->arguments.worker_pid != 0)
        caller.pid = pid_of_client(session);
    if (request->number != READ_OPERATION(QUERY_TOPIC_WAIT) && request->number != READ_OPERATION(QUERY_TOPIC_WATCH))
        return reply_to_request(&caller, request, &reply, error);
    const struct operation_type *wait = operation_of(request->number);
    enum walrus_code code = request_require(&caller, wait->rights, wait->name, error);
    return code == WALRUS_OK ? watch_topic(session, request, error) : code;
}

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
    if (fstat(session->server->directory_fd, &directory) == 0) {
        wire_put_number(&session->reply, directory.st_ino);
        wire_put_number(&session->reply, session->server->watches < session->server->watches_max);
    }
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

enum walrus_code control_execute(struct control_session *session, uint32_t call, struct walrus_error *error)
{
    struct wire_reader body = {.at = session->body.bytes, .left = session->body.length};
    if (call == CONTROL_HELLO)
        return greet(session, &body, error);
    if (!session->greeted)
        return service_fail(error, WALRUS_E_INVALID, EPROTO, "the first request on the control socket must be HELLO");
    if (call == CONTROL_REQUEST)
        return answer_named(session, &body, error);
    if (call == CONTROL_WATCH_LOG)
        return watch_log(session, error);
    if (call == CONTROL_AWAIT_JOB)
        return await_job(session, &body, error);
    if (call != CONTROL_OPERATE)
        return service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                            "this program is too old for the daemon, which is version %s; upgrade it",
                            walrus_version());
    struct operation_source source = {body, handles_topic, handles_cursor, &session->handles,
                                      REQUEST_SHORT_ENTRIES_MAX};
    struct operation_request request = {0};
    enum walrus_code code = request_decode(&source, &request, error);
    if (code == WALRUS_OK)
        code = operate(session, &request, error);
    spare_free(request.storage);
    return code;
}
