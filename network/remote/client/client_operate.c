/* client_operate.c - wraps a request of the control socket's client in an OPERATE call: serial, topics, request. */
#include "network/remote/client/client_state.h"

#include <errno.h>

static bool is_first_use(const struct service_batch_entry *batch, size_t index)
{
    for (size_t i = index; i > 0; i--) {
        if (batch[i - 1].topic->id == batch[index].topic->id)
            return false;
    }
    return true;
}

static void put_topic(struct buffer *message, const struct service_topic *topic)
{
    wire_put_number(message, topic->id);
    row_put_text(message, topic->name);
}

static struct call *begin_operation(const struct mutation *arguments)
{
    struct call *call = call_create(GATEWAY_OPERATE);
    if (call == NULL)
        return NULL;
    struct buffer *message = &call->message;
    uint64_t count = arguments->topic != NULL;
    call->arguments = arguments;
    call->is_change = arguments->kind != 0;
    call->connect_ms = arguments->connect_ms;
    wire_put_number(message, 0); /* the place of the serial */
    wire_put_number(message, 0); /* and of the count */
    if (arguments->topic != NULL)
        put_topic(message, arguments->topic);
    for (size_t i = 0; arguments->batch != NULL && i < arguments->count; i++) {
        if (is_first_use(arguments->batch, i)) {
            put_topic(message, arguments->batch[i].topic);
            count++;
        }
    }
    if (!message->failed)
        wire_store64(message->bytes + GATEWAY_HEADER_BYTES + sizeof(uint64_t), count);
    return call;
}

struct call *client_operation_call(const struct operation_request *request)
{
    struct call *call = begin_operation(&request->arguments);
    if (call != NULL)
        request_encode(&call->message, request);
    return call;
}

void client_close_cursor_locked(struct client *client, uint64_t session, uint64_t number)
{
    struct service_cursor cursor = {.holder.number = number, .number = number};
    struct operation_request request;
    request_from_mutation(
        &request, &(struct mutation){.kind = MUTATION_CURSOR_CLOSE, .holder = cursor.holder, .cursor = &cursor});
    struct call *call = client_operation_call(&request);
    if (call != NULL) {
        call->session = session;
        call->persists = true;
    }
    call_post_locked(client, call);
}

static void close_unwanted_cursor_locked(struct client *client, struct call *open)
{
    if (open->code == WALRUS_OK)
        client_close_cursor_locked(client, open->session, open->serial);
}

bool client_takes_packs_locked(const struct client *client)
{
    return client->plain_connection == 0 || client->plain_connection != client->status.connections;
}

bool client_note_packs_refused(struct client *client, const struct call *call)
{
    if (call->kind != GATEWAY_READ_PACKED || call->code != WALRUS_E_VERSION)
        return false;
    pthread_mutex_lock(&client->mutex);
    client->plain_connection = call->connection;
    pthread_mutex_unlock(&client->mutex);
    return true;
}

/* False if the call has brought nothing that the caller could use. */
static bool complete_packed_read(const struct exchange *exchange, struct call *call)
{
    if (call->is_packed)
        return entries_add_payloads(exchange->client, exchange->arguments->topic, call);
    return !client_note_packs_refused(exchange->client, call);
}

/* As the connection's `exchange`. EAGAIN: the request must be sent again without `takes_packs`. */
static int send_once(struct exchange *exchange, const struct walrus_slice *payloads, size_t payload_count,
                     uint32_t *reply_code)
{
    struct connection *connection = &exchange->connection;
    struct walrus_error error = {0};
    uint64_t bytes = connection->request.length;
    for (size_t i = 0; i < payload_count; i++)
        bytes += payloads[i].length;
    if (bytes > GATEWAY_BODY_MAX)
        return EFBIG;
    struct call *call = begin_operation(exchange->arguments);
    if (call == NULL)
        return ENOMEM;
    (void)buffer_reserve(&call->message, bytes);
    buffer_append(&call->message, connection->request.bytes, connection->request.length);
    for (size_t i = 0; i < payload_count; i++)
        buffer_append(&call->message, payloads[i].data, payloads[i].length);
    call->session = exchange->session;
    call->persists = exchange->arguments->kind == MUTATION_CURSOR_CLOSE;
    if (exchange->arguments->kind == MUTATION_CURSOR_OPEN)
        call->answered_locked = close_unwanted_cursor_locked;
    buffer_free(&connection->body);
    struct call *early = early_take(exchange->client, call);
    if (early != NULL) {
        call_free(call);
        call = early;
    } else if (exchange->takes_packs) {
        pthread_mutex_lock(&exchange->client->mutex);
        call->kind = client_takes_packs_locked(exchange->client) ? GATEWAY_READ_PACKED : GATEWAY_OPERATE;
        pthread_mutex_unlock(&exchange->client->mutex);
    }
    if ((early != NULL ? call_await : call_start_and_await)(exchange->client, call, &error) != WALRUS_OK) {
        *reply_code = error.code;
        row_put(&connection->body, &row_error, &error);
        return 0;
    }
    if (call->kind == GATEWAY_READ_PACKED && !complete_packed_read(exchange, call)) {
        call_free(call);
        return EAGAIN;
    }
    *reply_code = call->code;
    connection->body = call->reply;
    call->reply = (struct buffer){0};
    exchange->session = call->session;
    exchange->asked_ns = call->queued_ns;
    exchange->answered_by = call->connection;
    call_free(call);
    return 0;
}

static int run_exchange(struct connection *connection, uint32_t call_number, const struct walrus_slice *payloads,
                        size_t payload_count, uint32_t *reply_code)
{
    struct exchange *exchange = (struct exchange *)connection;
    (void)call_number; /* always CONTROL_OPERATE */
    const int status = send_once(exchange, payloads, payload_count, reply_code);
    if (status != EAGAIN)
        return status;
    exchange->takes_packs = false;
    return send_once(exchange, payloads, payload_count, reply_code);
}

void exchange_begin(struct exchange *exchange, struct client *client, const struct mutation *arguments)
{
    *exchange =
        (struct exchange){.connection = {.fd = -1, .exchange = run_exchange}, .client = client, .arguments = arguments};
}

void exchange_end(struct exchange *exchange)
{
    buffer_free(&exchange->connection.request);
    buffer_free(&exchange->connection.body);
}
