/* client_backend.c - the entries of the back end, and the client's life. */
#include "network/remote/client/client_state.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "service/request/connection_calls.h"

#define CLIENT_HOLDER_SESSION 1 /* holder ids stay in this process */

/* ---- changes ----------------------------------------------------------------------------------------------------- */

static enum walrus_code send_change(struct client *client, const struct mutation *mutation)
{
    struct mutation own = *mutation;
    struct service_cursor cursor;
    struct service_topic *opened = NULL;
    struct exchange exchange;
    enum walrus_code code = WALRUS_OK;
    own.flags &= ~mutation_haste_flags(mutation);
    own.result.topic = &opened;
    exchange_begin(&exchange, client, &own);
    if (mutation->cursor != NULL) {
        code = cursors_resolve(&exchange, mutation->cursor, &cursor, own.result.error);
        own.cursor = &cursor;
    }
    if (code == WALRUS_OK)
        code = connection_change(&exchange.connection, client->service, &own);
    if (code == WALRUS_OK && opened != NULL)
        code = topics_adopt(&exchange, opened, mutation->result.topic, own.result.error);
    if (code == WALRUS_OK && (operation_of(own.kind)->results & RESULT_RECEIPTS) != 0)
        topics_note_rest(&exchange);
    if (mutation->cursor != NULL)
        cursors_note_state(&exchange, mutation->cursor,
                           code == WALRUS_OK && (operation_of(own.kind)->results & RESULT_ENTRIES) != 0);
    pthread_mutex_lock(&client->mutex); /* the reply can overtake the push of this change */
    stream_note_change_locked(client, own.kind, own.topic != NULL ? own.topic->id : 0);
    topics_note_change_locked(client, own.kind);
    pthread_mutex_unlock(&client->mutex);
    exchange_end(&exchange);
    return code;
}

static enum submit_outcome submit(struct service *service, struct mutation *mutation)
{
    struct client *client = service->own;
    if (mutation_must_not_wait(mutation))
        return SUBMIT_WOULD_WAIT;
    topics_outdate_for_thread();
    if (mutation->kind == MUTATION_CURSOR_OPEN)
        mutation->result.code = cursors_open(client, mutation);
    else if (mutation->kind == MUTATION_CURSOR_CLOSE)
        mutation->result.code = cursors_close(client, mutation);
    else
        mutation->result.code = send_change(client, mutation);
    /* These replies have the new info. */
    if ((operation_of(mutation->kind)->results & (RESULT_RECEIPTS | RESULT_TOPIC)) == 0)
        topics_outdate_for_thread();
    return SUBMIT_DONE;
}

/* ---- reads ------------------------------------------------------------------------------------------------------- */

/* The name in a single row points into the reply, which ends with the exchange. */
static void detach_row(const struct query *query)
{
    const struct operation_type *operation = operation_of(READ_OPERATION(query->kind));
    if ((operation->results & RESULT_ROW) != 0 && operation->row == &row_node)
        ((struct walrus_node *)query->row)->name = NULL;
    else if ((operation->results & RESULT_ROW) != 0 && operation->row == &row_group)
        ((struct walrus_group_info *)query->row)->name = query->name;
}

static enum walrus_code send_query(struct client *client, const struct query *query, struct walrus_error *error)
{
    const struct mutation arguments = {.topic = query->topic, .connect_ms = query->connect_ms};
    struct query own = *query;
    struct service_cursor cursor;
    struct service_topic *opened = NULL;
    struct exchange exchange;
    enum walrus_code code = WALRUS_OK;
    exchange_begin(&exchange, client, &arguments);
    if (query->kind == QUERY_TOPIC_OPEN)
        own.opened = &opened;
    exchange.takes_packs = query->kind == QUERY_ENTRIES;
    if (query->cursor != NULL) {
        code = cursors_resolve(&exchange, query->cursor, &cursor, error);
        own.cursor = &cursor;
    }
    if (code == WALRUS_OK)
        code = connection_ask(&exchange.connection, client->service, &own, error);
    if (code == WALRUS_OK && opened != NULL)
        code = topics_adopt(&exchange, opened, query->opened, error);
    if (code == WALRUS_OK)
        detach_row(query);
    exchange_end(&exchange);
    return code;
}

/* Few topics have lost entries to a repair, so the client usually knows the answer. */
static enum walrus_code ask_about_gaps(struct client *client, const struct query *query, struct walrus_error *error)
{
    uint64_t *answer = query->row;
    if (!topics_may_have_gaps(query->topic, query->start)) {
        *answer = query->kind == QUERY_STREAM_AFTER ? query->start + query->count : 0;
        return WALRUS_OK;
    }
    enum walrus_code code = send_query(client, query, error);
    if (code == WALRUS_OK && query->kind == QUERY_STREAM_GONE && *answer == 0)
        topics_note_no_gaps(query->topic, query->start, query->count);
    return code;
}

static enum walrus_code seek_offset(struct client *client, const struct query *query, struct walrus_error *error)
{
    bool is_found = false;
    const enum walrus_code code = stream_seek(query, &is_found, error);
    return code != WALRUS_OK || is_found ? code : send_query(client, query, error);
}

static enum walrus_code find_answer(struct service *service, struct query *query, struct walrus_error *error)
{
    struct client *client = service->own;
    bool is_fresh = query->freshness != BARRIER_NONE; /* the node passes the barrier, so a query only has to reach it */
    switch (query->kind) {
    case QUERY_RELEASE_MEMORY:
        return WALRUS_OK;
    case QUERY_TOPIC_INFO:
        return topics_info(query->topic, is_fresh, query->row, error);
    case QUERY_TOPIC_WAIT:
        return topics_wait(query, error);
    case QUERY_STREAM:
        if (query->at_hand)
            return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                                "cannot read from another machine without waiting");
        return stream_read(query, error);
    case QUERY_SEEK_OFFSET:
        return seek_offset(client, query, error);
    case QUERY_STREAM_AFTER:
    case QUERY_STREAM_GONE:
        return ask_about_gaps(client, query, error);
    case QUERY_TOPIC_OPEN:
        if (!is_fresh && query->flags == 0 && topics_open_known(client, query->name, query->opened))
            return WALRUS_OK;
        break;
    default:
        break;
    }
    if (query->cursor != NULL && cursors_recall(client, query))
        return WALRUS_OK;
    return send_query(client, query, error);
}

static enum walrus_code answer(struct service *service, struct query *query, struct walrus_error *error)
{
    enum walrus_code code = find_answer(service, query, error);
    /* The caller may ask why, and a trim that came after the known info must show then. */
    if (code != WALRUS_OK && code != WALRUS_E_WOULD_BLOCK)
        topics_outdate_for_thread();
    if (code != WALRUS_OK && code != WALRUS_E_WOULD_BLOCK && query->kind == QUERY_TOPIC_OPEN && query->name != NULL)
        topics_forget_name(service->own, query->name);
    return code;
}

static enum walrus_code request(struct service *service, const char *name, const struct walrus_slice *argument,
                                struct service_reply *reply, struct walrus_error *error)
{
    struct call *call = call_create(GATEWAY_REQUEST);
    if (call == NULL)
        return service_fail_memory(error, "send a request");
    row_put_text(&call->message, name);
    buffer_append(&call->message, argument->data, argument->length);
    enum walrus_code code = call_start_and_await(service->own, call, error);
    if (code != WALRUS_OK)
        return code;
    code = call_outcome(call->code, &call->reply, error);
    if (code == WALRUS_OK) {
        *reply = (struct service_reply){.data = call->reply.bytes, .length = call->reply.length};
        call->reply = (struct buffer){0};
    }
    call_free(call);
    return code;
}

/* ---- life -------------------------------------------------------------------------------------------------------- */

static enum walrus_code close_client(struct service *service, struct walrus_error *error)
{
    struct client *client = service->own;
    (void)error;
    pthread_mutex_lock(&client->mutex);
    client->is_closing = true;
    pthread_cond_signal(&client->event_added);
    pthread_mutex_unlock(&client->mutex);
    if (client->has_link_thread) {
        (void)eventfd_write(client->wake_fd, 1);
        (void)shutdown(client->face.fd, SHUT_RDWR); /* ends an attempt to connect */
        pthread_join(client->link_thread, NULL);
    }
    if (client->has_event_thread)
        pthread_join(client->event_thread, NULL);
    (void)service_fail(&client->end, WALRUS_E_IO, ECONNRESET, "the client has closed");
    early_forget_locked(client, true); /* no other thread is left */
    calls_fail_locked(client, true, &client->end);
    link_close(&client->link);
    cursors_free(client);
    topics_free(client);
    events_free(client);
    if (client->wake_fd >= 0)
        close(client->wake_fd);
    if (client->face.fd >= 0)
        close(client->face.fd);
    pthread_cond_destroy(&client->topic_changed);
    pthread_cond_destroy(&client->event_added);
    pthread_mutex_destroy(&client->mutex);
    free(client);
    return WALRUS_OK;
}

/* The threads take no signals. That also keeps a lost connection from raising SIGPIPE in the program. */
static enum walrus_code connect_and_start(struct client *client, struct walrus_error *error)
{
    sigset_t blocked;
    sigset_t before;
    sigemptyset(&blocked);
    sigaddset(&blocked, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &blocked, &before);
    enum walrus_code code = client_link_open(client, error);
    (void)sigtimedwait(&blocked, NULL, &(struct timespec){0});
    sigfillset(&blocked);
    pthread_sigmask(SIG_SETMASK, &blocked, NULL);
    int status = 0;
    if (code == WALRUS_OK) {
        status = pthread_create(&client->link_thread, NULL, client_link_main, client);
        client->has_link_thread = status == 0;
    }
    if (client->has_link_thread && client->config.hears_changes) {
        status = pthread_create(&client->event_thread, NULL, events_main, client);
        client->has_event_thread = status == 0;
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return status == 0 ? code : service_fail(error, WALRUS_E_NO_MEMORY, status, "cannot start the client's threads");
}

/* A socket without a peer reports a hang-up only after shutdown(), which is what service_connection_fd() promises. */
static enum walrus_code open_descriptors(struct client *client, struct walrus_error *error)
{
    client->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    client->face.fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (client->wake_fd >= 0 && client->face.fd >= 0)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_IO, errno, "cannot set up the client: %s", strerror(errno));
}

static const struct service_reads client_reads = {answer, topics_close, topics_watch, topics_unwatch};
static const struct service_backend client_backend = {.reads = &client_reads,
                                                      .is_remote = true,
                                                      .submit = submit,
                                                      .forwards_reads = true,
                                                      .request = request,
                                                      .close = close_client};

static enum walrus_code create(const struct client_config *config, bool is_lazy, struct service **service,
                               struct walrus_error *error)
{
    struct client *client = malloc(sizeof *client);
    if (client == NULL)
        return service_fail_memory(error, "connect");
    *client = (struct client){.face.fd = -1,
                              .config = *config,
                              .wake_fd = -1,
                              .is_lazy = is_lazy,
                              .is_sharded = is_lazy,
                              .mutex = PTHREAD_MUTEX_INITIALIZER,
                              .topic_changed = PTHREAD_COND_INITIALIZER,
                              .event_added = PTHREAD_COND_INITIALIZER,
                              .link.fd = -1};
    enum walrus_code code =
        service_create(&client_backend, client, NULL, CLIENT_HOLDER_SESSION, &client->service, error);
    if (code != WALRUS_OK) {
        free(client);
        return code;
    }
    if (config->dial == NULL)
        code = client_nodes_parse(&client->nodes, config->url, error);
    if (code == WALRUS_OK)
        code = open_descriptors(client, error);
    if (code == WALRUS_OK)
        code = connect_and_start(client, error);
    if (code == WALRUS_OK)
        *service = client->service;
    else
        (void)service_close(client->service, NULL);
    return code;
}

enum walrus_code client_connect(const struct client_config *config, struct service **service,
                                struct walrus_error *error)
{
    struct client_config first = *config;
    first.shard = GATEWAY_FIRST_SHARD;
    return create(&first, false, service, error);
}

enum walrus_code client_create(const struct client_config *config, struct service **service, struct walrus_error *error)
{
    return create(config, true, service, error);
}

void client_ask_early(struct service *service, const struct query *query)
{
    if (service->backend == &client_backend)
        early_start(service->own, query);
}

void client_status(struct service *service, struct client_status *status)
{
    struct client *client = service->own;
    pthread_mutex_lock(&client->mutex);
    *status = client->status;
    status->silent_ms = client_silent_ms(client);
    pthread_mutex_unlock(&client->mutex);
}
