#include "network/tcp/text_server.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "network/remote/protocol/protocol.h"
#include "service/net/address.h"
#include "service/base/clock.h"
#include "service/net/listener.h"
#include "service/net/local_user.h"
#include "service/base/say.h"

/* Pipelined PUTs in the buffer become one batch. Pages that a quiet client never fills cost nothing. */
#define INPUT_BYTES ((size_t)512 << 10)
#define REST_AFTER_MS 2000
#define LINGER_MS 1000
#define PEEK_AGAIN_MS 20
#define TLS_HANDSHAKE_RECORD 22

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
    size_t input_limit;
    bool has_credential; /* or the cluster key, on a port with a gateway */
    struct credential credential;
    struct local_user user;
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
    int status = link_read_some(&client->link, client->input + client->filled, client->input_limit - client->filled,
                                &got, deadline_ms);
    client->filled += status == 0 ? got : 0;
    return status;
}

static bool may_stay(const struct client *client)
{
    return !client->has_credential || gateway_check(client->config->gateway, &client->credential, NULL) == WALRUS_OK;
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
    }
    while (status == ETIMEDOUT && (now = monotonic_ms()) < deadline_ms) {
        if (!may_stay(client))
            return EACCES;
        bool checks = client->has_credential && now + REST_AFTER_MS < deadline_ms;
        status = read_input(client, checks ? now + REST_AFTER_MS : deadline_ms);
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
    while (status == 0 && client->link.tls != NULL && client->filled < client->input_limit &&
           read_input(client, 0) == 0) {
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

enum opening { OPENING_NONE, OPENING_TEXT, OPENING_TLS };

/* Looks at the first bytes and leaves them unread. Those of a TLS handshake are a length beyond TEXT_REQUEST_MAX. */
static enum opening peek_opening(int fd, uint64_t deadline_ms)
{
    for (uint64_t now; (now = monotonic_ms()) < deadline_ms;) {
        uint8_t bytes[3];
        struct pollfd wanted = {.fd = fd, .events = POLLIN | POLLRDHUP};
        if (poll(&wanted, 1, deadline_ms - now > INT32_MAX ? -1 : (int)(deadline_ms - now)) <= 0)
            continue;
        ssize_t got = recv(fd, bytes, sizeof bytes, MSG_PEEK | MSG_DONTWAIT);
        if (got == sizeof bytes && bytes[0] == TLS_HANDSHAKE_RECORD && bytes[1] == 3 && bytes[2] != 0)
            return OPENING_TLS;
        if (got == sizeof bytes || got <= 0 || (wanted.revents & POLLRDHUP) != 0)
            return OPENING_TEXT;
        sleep_ms(PEEK_AGAIN_MS);
    }
    return OPENING_NONE;
}

static void turn_away(struct client *client, const char *reason)
{
    text_reply_error(&client->replies, reason);
    if (send_replies(client))
        linger(client);
}

/* False if the connection must end. */
static bool admit(struct client *client, int fd, const char *peer)
{
    const struct text_server_config *config = client->config;
    if (config->checks_local_users)
        local_user_find(fd, &client->user);
    uint64_t timeout_ms = config->admits_plain ? config->idle_timeout_ms : config->request_timeout_ms;
    enum opening opening = config->key != NULL
                               ? peek_opening(fd, timeout_ms > 0 ? monotonic_ms() + timeout_ms : LINK_NEVER)
                               : OPENING_TEXT;
    uint64_t deadline_ms = monotonic_ms() + config->request_timeout_ms;
    int status = opening == OPENING_TLS && config->gateway != NULL
                     ? link_admit(&client->link, fd, config->key, deadline_ms)
                     : link_begin(&client->link, fd, opening == OPENING_TLS ? config->key : NULL, true, deadline_ms);
    if (status == 0 && opening == OPENING_TLS && config->gateway != NULL) {
        client->has_credential = credential_of_link(&client->link, &client->credential);
        status = client->has_credential ? 0 : EKEYREJECTED;
    }
    if (status == 0 && opening == OPENING_TEXT && config->checks_local_users &&
        client->user.standing == LOCAL_STRANGER) {
        say(SAY_WARN, "refused the client at %s: %s", peer, client->user.refusal);
        turn_away(client, client->user.refusal);
        return false;
    }
    bool lacks_tls = opening == OPENING_TEXT && config->key != NULL && !config->admits_plain;
    if (status == EKEYREJECTED || lacks_tls)
        say(SAY_WARN, "refused the client at %s: it does not have the cluster key or a credential", peer);
    if (status == 0 && lacks_tls && config->explains_refusal)
        turn_away(client, "this port admits only clients with a credential; use --credential FILE");
    else if (status == 0 && opening == OPENING_NONE && config->admits_plain)
        turn_away(client, "closing an idle connection (see --idle-timeout)");
    return status == 0 && !lacks_tls && opening != OPENING_NONE;
}

/* Reads no more than the bytes that tell a remote client from one of the text protocol. */
static bool receive_start(struct client *client)
{
    client->input_limit = GATEWAY_MAGIC_BYTES;
    while (client->filled < GATEWAY_MAGIC_BYTES) {
        if (!receive(client))
            return false;
    }
    client->input_limit = INPUT_BYTES;
    return true;
}

static void converse(struct client *client)
{
    const struct text_server_config *config = client->config;
    struct walrus_error error;
    if (client->has_credential) {
        text_session_limit(client->session, &client->credential);
        if (!receive_start(client))
            return;
        if (memcmp(client->input, GATEWAY_MAGIC, GATEWAY_MAGIC_BYTES) == 0) {
            gateway_serve(config->gateway, &client->link, &client->credential);
            return;
        }
    } else if (client->link.tls == NULL && client->user.standing == LOCAL_GUEST) {
        text_session_limit(client->session, &client->user.credential);
    }
    /* A length of 0 or beyond the limit has its reply at once. */
    for (bool is_new = true; (is_new && client->filled > 0) || receive(client); is_new = false) {
        if (client->has_credential &&
            gateway_admit(config->gateway, &client->credential, is_new, &error) != WALRUS_OK) {
            turn_away(client, error.message);
            return;
        }
        if (!answer(client))
            return;
    }
}

static void serve(int fd, void *context)
{
    struct client client = {.config = context, .input = malloc(INPUT_BYTES), .input_limit = INPUT_BYTES};
    char peer[ADDRESS_MAX];
    address_of(fd, true, peer);
    if (client.input != NULL && admit(&client, fd, peer)) {
        say(SAY_DEBUG, "client %s connected", peer);
        client.session = text_session_create(client.config->service, &client.config->reports);
    }
    if (client.session != NULL)
        converse(&client);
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
    if ((config->key == NULL || config->admits_plain) && !reply.failed)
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
                                              .twin_fd = config->twin_fd,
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
