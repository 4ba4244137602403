#include "service/tcp/text_server.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "service/net/address.h"
#include "service/base/clock.h"
#include "service/net/listener.h"
#include "service/base/say.h"

/* Pipelined PUTs in the buffer become one batch. Pages that a quiet client never fills cost nothing. */
#define INPUT_BYTES ((size_t)512 << 10)
#define REST_AFTER_MS 2000
#define LINGER_MS 1000

struct text_server {
    struct text_server_config config;
    struct listener *listener;
};

struct client {
    const struct text_server_config *config;
    struct link link;
    struct text_session *session;
    struct buffer replies;
    uint8_t *input;
    size_t filled;
    uint64_t partial_since_ms; /* when the first bytes of an incomplete request were seen */
};

static bool send_replies(struct client *client)
{
    uint64_t deadline_ms = monotonic_ms() + client->config->request_timeout_ms;
    bool sent = !client->replies.failed &&
                link_write(&client->link, client->replies.bytes, client->replies.length, deadline_ms) == 0;
    client->replies.length = 0;
    if (client->replies.capacity > INPUT_BYTES)
        buffer_free(&client->replies);
    return sent;
}

static int read_input(struct client *client, uint64_t deadline_ms)
{
    size_t got = 0;
    int status =
        link_read_some(&client->link, client->input + client->filled, INPUT_BYTES - client->filled, &got, deadline_ms);
    client->filled += status == 0 ? got : 0;
    return status;
}

static int await_request(struct client *client)
{
    uint64_t now = monotonic_ms();
    uint64_t idle_ms = client->config->idle_timeout_ms;
    uint64_t deadline_ms = idle_ms > 0 ? now + idle_ms : LINK_NEVER;
    int status = read_input(client, deadline_ms < now + REST_AFTER_MS ? deadline_ms : now + REST_AFTER_MS);
    if (status == ETIMEDOUT) {
        /* An open cursor keeps entries from being freed and its group from being removed. */
        text_session_rest(client->session);
        status = read_input(client, deadline_ms);
    }
    client->partial_since_ms = monotonic_ms();
    return status;
}

static bool receive(struct client *client)
{
    bool partial = client->filled > 0;
    int status = partial ? read_input(client, client->partial_since_ms + client->config->request_timeout_ms)
                         : await_request(client);
    if (status == ETIMEDOUT) {
        text_reply_error(&client->replies, partial ? "timed out waiting for the rest of the request"
                                                   : "closing an idle connection (see --idle-timeout)");
        (void)send_replies(client);
    }
    /* TLS hands out one record at a time. Take all that has arrived, so that the batches are large. */
    while (status == 0 && client->link.tls != NULL && client->filled < INPUT_BYTES && read_input(client, 0) == 0) {
    }
    return status == 0;
}

/* Closing with unread input would reset the connection, and the client could lose the last reply. */
static void linger(struct client *client)
{
    uint64_t deadline_ms = monotonic_ms() + LINGER_MS;
    (void)shutdown(client->link.fd, SHUT_WR);
    do
        client->filled = 0;
    while (read_input(client, deadline_ms) == 0 && monotonic_ms() < deadline_ms);
}

static bool answer(struct client *client)
{
    size_t done = 0;
    bool broken = false;
    for (;;) {
        size_t used =
            text_session_run(client->session, client->input + done, client->filled - done, &client->replies, &broken);
        if (used == 0)
            break;
        done += used;
        if (!send_replies(client))
            return false;
        client->partial_since_ms = monotonic_ms();
    }
    client->filled -= done;
    memmove(client->input, client->input + done, client->filled);
    if (broken)
        linger(client);
    return !broken;
}

static void serve(int fd, void *context)
{
    struct client client = {.config = context};
    char peer[ADDRESS_MAX];
    address_of(fd, true, peer);
    int status =
        link_begin(&client.link, fd, client.config->key, true, monotonic_ms() + client.config->request_timeout_ms);
    if (status == EKEYREJECTED)
        say(SAY_WARN, "refused the client at %s: it does not have the cluster key", peer);
    if (status == 0) {
        say(SAY_DEBUG, "client %s connected", peer);
        client.session = text_session_create(client.config->service, &client.config->reports);
        client.input = malloc(INPUT_BYTES);
    }
    while (client.session != NULL && client.input != NULL && receive(&client) && answer(&client)) {
    }
    text_session_destroy(client.session);
    free(client.input);
    buffer_free(&client.replies);
    link_end(&client.link);
    (void)shutdown(fd, SHUT_RDWR);
}

static void refuse(int fd, void *context)
{
    const struct text_server_config *config = context;
    struct buffer reply = {0};
    text_reply_error(&reply, "too many connections (see --max-connections)");
    if (config->key == NULL && !reply.failed)
        (void)send(fd, reply.bytes, reply.length, MSG_DONTWAIT | MSG_NOSIGNAL);
    buffer_free(&reply);
}

enum walrus_code text_server_start(const struct text_server_config *config, struct text_server **server,
                                   struct walrus_error *error)
{
    struct text_server *made = calloc(1, sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "start the server");
    made->config = *config;
    const struct listener_config listening = {.fd = config->fd,
                                              .name = "walrus-client",
                                              .connections_max = config->connections_max,
                                              .serve = serve,
                                              .refuse = refuse,
                                              .context = &made->config};
    enum walrus_code code = listener_start(&listening, &made->listener, error);
    if (code == WALRUS_OK)
        *server = made;
    else
        free(made);
    return code;
}

void text_server_stop(struct text_server *server)
{
    if (server != NULL)
        listener_stop(server->listener);
    free(server);
}
