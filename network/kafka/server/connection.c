/*
 * connection.c - a frame is a big-endian length and that many bytes. Requests are answered in order. While further
 * Produce requests have arrived, the replies wait, so that the appends complete together.
 */
#include "network/kafka/server/connection.h"

#include <errno.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "network/kafka/server/dispatch.h"
#include "network/kafka/server/login.h"
#include "network/kafka/server/produce.h"
#include "network/kafka/server/slots.h"

#define LENGTH_BYTES 4
#define REQUEST_BYTES_MAX (KAFKA_BATCH_BYTES_MAX + (64 << 10))
#define LOGIN_BYTES_MAX 4096
#define READ_AHEAD_BYTES ((size_t)8 << 10)
#define PIPELINED_REQUESTS_MAX 64
#define PIPELINED_BYTES_MAX ((size_t)8 << 20)
#define IDLE_MS 1000 /* then a connection frees its buffers, and checks its credential */
#define TLS_HELLO 0x1603

struct connection {
    struct kafka_client client;
    uint64_t login_end_ms;
    size_t pipelined_requests;
    size_t pipelined_bytes;
};

static void refuse(struct kafka_client *client, const char *reason)
{
    kafka_log_refusal(&(struct kafka_request){.key = KAFKA_API_KEY_END, .host = client->host}, "%s", reason);
    client->must_end = true;
}

static void move_input_to_front(struct kafka_client *client)
{
    struct buffer *in = &client->in;
    in->length -= client->in_start;
    if (client->in_start > 0 && in->length > 0)
        memmove(in->bytes, in->bytes + client->in_start, in->length);
    client->in_start = 0;
}

/* No request may be in progress. */
static void tidy(struct kafka_client *client)
{
    uint64_t now_ms = monotonic_ms();
    kafka_slots_sweep(client, now_ms);
    bool is_spare = now_ms >= client->busy_ms + IDLE_MS || client->shared->waiting > 0;
    if (!kafka_client_count(client) || (client->counted_bytes > 0 && is_spare)) {
        move_input_to_front(client);
        kafka_shrink_buffer(&client->in);
        kafka_client_shrink(client);
    }
}

/* A client that reads slowly keeps its connection as long as it makes progress. */
static void send_replies(struct connection *connection)
{
    struct kafka_client *client = &connection->client;
    struct buffer *out = &client->out;
    kafka_produce_complete(client);
    if (connection->pipelined_requests == 0)
        return;
    if (MAX(out->length, connection->pipelined_bytes) > KAFKA_SMALL_BYTES)
        client->busy_ms = monotonic_ms();
    if (!kafka_client_count(client))
        kafka_client_shrink(client);
    bool is_open = !out->failed && kafka_login_is_valid(client);
    for (size_t at = 0, done = 0; is_open && at < out->length; at += done)
        is_open = link_write_some(&client->link, out->bytes + at, out->length - at, &done,
                                  monotonic_ms() + client->shared->config.request_timeout_ms) == 0;
    client->must_end |= !is_open;
    buffer_clear(out);
    connection->pipelined_requests = connection->pipelined_bytes = 0;
    tidy(client);
}

/* Reads until `size` bytes are there. Without the memory for that, it returns ENOBUFS unless it may wait. */
static int read_input(struct kafka_client *client, size_t size, uint64_t end_ms)
{
    struct buffer *in = &client->in;
    int status = 0;
    if (in->length - client->in_start >= size)
        return 0;
    move_input_to_front(client);
    if (in->capacity < size + READ_AHEAD_BYTES / 2) {
        uint64_t asked_ms = monotonic_ms();
        if (end_ms == 0 || !kafka_client_reserve_input(client, size + READ_AHEAD_BYTES))
            return ENOBUFS;
        end_ms += end_ms != LINK_NEVER ? monotonic_ms() - asked_ms : 0; /* that wait is not the client's fault */
    }
    /* What is read beyond the frame must be moved later, so it is kept small. */
    for (size_t got = 0; status == 0 && in->length < size; in->length += got) {
        got = 0;
        status = link_read_some(&client->link, in->bytes + in->length,
                                MIN(in->capacity, size + READ_AHEAD_BYTES) - in->length, &got, end_ms);
    }
    return status;
}

static bool await_length(struct connection *connection)
{
    struct kafka_client *client = &connection->client;
    const struct kafka_port_config *config = &client->shared->config;
    uint64_t end_ms = config->idle_timeout_ms != 0 ? monotonic_ms() + config->idle_timeout_ms : LINK_NEVER;
    if (client->login_reason != NULL && kafka_awaits_login(client))
        end_ms = MIN(end_ms, connection->login_end_ms);
    for (;;) {
        bool has_upkeep = client->counted_bytes > 0 || client->slots != NULL || client->login_state == LOGIN_DONE;
        int status = read_input(client, LENGTH_BYTES, has_upkeep ? MIN(end_ms, monotonic_ms() + IDLE_MS) : end_ms);
        if (status != ETIMEDOUT || monotonic_ms() >= end_ms || !kafka_login_is_valid(client))
            return status == 0;
        tidy(client);
    }
}

/* Takes the next frame. Before it waits for the client, it sends the replies so far. */
static bool receive(struct connection *connection, struct walrus_slice *frame)
{
    struct kafka_client *client = &connection->client;
    if (connection->pipelined_requests > 0 && read_input(client, LENGTH_BYTES, 0) != 0)
        send_replies(connection);
    if (client->must_end || !await_length(connection))
        return false;
    size_t size = kafka_load32(client->in.bytes + client->in_start);
    if (size > (kafka_awaits_login(client) ? LOGIN_BYTES_MAX : REQUEST_BYTES_MAX)) {
        refuse(client, size >> 16 == TLS_HELLO      ? "the client uses TLS, but this port has no --kafka-cert"
                       : kafka_awaits_login(client) ? KAFKA_LOGIN_FIRST
                                                    : "it exceeds 64 MiB, or is not in Kafka's protocol");
        return false;
    }
    if (connection->pipelined_requests > 0 && read_input(client, LENGTH_BYTES + size, 0) != 0)
        send_replies(connection);
    uint64_t end_ms = monotonic_ms() + client->shared->config.request_timeout_ms;
    int status = client->must_end ? EPIPE : read_input(client, LENGTH_BYTES + size, end_ms);
    if (status == ENOBUFS)
        refuse(client, "the server's buffers are full");
    if (status != 0)
        return false;
    bool is_produce = size >= 2 && kafka_load32(client->in.bytes + client->in_start + 2) % 0x10000 == KAFKA_PRODUCE;
    if (!is_produce)
        send_replies(connection);
    *frame = (struct walrus_slice){client->in.bytes + client->in_start + LENGTH_BYTES, size};
    client->in_start += LENGTH_BYTES + size;
    return !client->must_end;
}

static void serve_requests(struct connection *connection)
{
    struct kafka_client *client = &connection->client;
    struct walrus_slice frame;
    while (!client->shared->is_stopping && receive(connection, &frame) && kafka_login_admits_request(client)) {
        kafka_dispatch(client, frame);
        connection->pipelined_requests++;
        connection->pipelined_bytes += frame.length;
        if (client->must_end || client->started == NULL || connection->pipelined_requests >= PIPELINED_REQUESTS_MAX ||
            connection->pipelined_bytes >= PIPELINED_BYTES_MAX)
            send_replies(connection);
    }
    send_replies(connection);
}

static bool begin(struct connection *connection, int fd)
{
    struct kafka_client *client = &connection->client;
    const struct kafka_port_config *config = &client->shared->config;
    struct kafka_broker peer = {0};
    address_of(fd, true, client->host);
    if (kafka_broker_parse(0, client->host, &peer))
        memcpy(client->host, peer.host, sizeof client->host);
    client->credential = (struct credential){.rights = RIGHT_ANY, .uid = CREDENTIAL_NO_ID, .gid = CREDENTIAL_NO_ID};
    client->login_reason = config->requires_login ? KAFKA_LOGIN_FIRST : NULL;
    if (config->checks_local_users) {
        local_user_find(fd, &client->user);
        client->credential = client->user.credential;
        client->login_reason = client->user.standing == LOCAL_STRANGER ? client->user.refusal : NULL;
    }
    client->waiter = (struct kafka_waiter){.socket_fd = fd, .wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
    connection->login_end_ms = monotonic_ms() + config->request_timeout_ms;
    if (client->waiter.wake_fd < 0 || !budget_join(&client->shared->budget, 0, &client->share)) {
        refuse(client, "the server is out of memory or file descriptors");
        return false;
    }
    int status = link_begin(&client->link, fd, config->certificate, true, connection->login_end_ms);
    if (status == EKEYREJECTED)
        refuse(client, "the TLS handshake failed; the client must use TLS and trust the certificate");
    return status == 0;
}

void kafka_connection_serve(struct kafka_shared *shared, int fd)
{
    struct connection connection = {.client.shared = shared};
    struct kafka_client *client = &connection.client;
    if (begin(&connection, fd))
        serve_requests(&connection);
    kafka_slots_sweep(client, UINT64_MAX);
    kafka_login_end(client);
    kafka_batch_free(&client->batch);
    walrus_entries_free(&client->entries);
    buffer_free(&client->in);
    buffer_free(&client->out);
    budget_leave(&client->share);
    link_end(&client->link);
    if (client->waiter.wake_fd >= 0)
        close(client->waiter.wake_fd);
}
