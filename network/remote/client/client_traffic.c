/* client_traffic.c - carries messages both ways on one connection, on the link thread, until the node fails. */
#include "network/remote/client/client_state.h"

#include <errno.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include "service/base/clock.h"

#define FAREWELL_MS 2000U
#define TIDY_MS 1000U
#define RECEIVE_STEP_BYTES ((size_t)2 << 20)
#define MESSAGES_PER_TURN 64

struct traffic {
    struct call *writing;
    size_t written;
    uint8_t head[GATEWAY_HEADER_BYTES];
    size_t head_bytes;
    struct buffer body;
    uint64_t heard_ms; /* when the node last showed that it is alive */
    uint64_t pinged_ms;
    uint64_t tidied_ms;
    uint64_t farewell_ms;
    bool has_more; /* the turn ended before the socket would have blocked */
    bool is_refused;
    struct walrus_error error; /* why the connection ends */
};

static bool fail(struct traffic *traffic, int status)
{
    (void)service_fail(&traffic->error, WALRUS_E_IO, status, "%s",
                       status == EPIPE ? "it closed the connection" : strerror(status));
    return false;
}

static void hear(struct client *client, struct traffic *traffic)
{
    traffic->heard_ms = monotonic_ms();
    client->silent_since_ms = 0;
}

/* These return false when the connection is over. */

static bool send_some(struct client *client, struct traffic *traffic)
{
    for (int messages = 0; messages < MESSAGES_PER_TURN;) {
        if (traffic->writing == NULL) {
            pthread_mutex_lock(&client->mutex);
            traffic->writing = calls_take_next_locked(client);
            pthread_mutex_unlock(&client->mutex);
            traffic->written = 0;
        }
        if (traffic->writing == NULL)
            return true;
        const struct buffer *message = &traffic->writing->message;
        size_t done = 0;
        int status = link_write_some(&client->link, message->bytes + traffic->written,
                                     message->length - traffic->written, &done, 0);
        if (status != 0)
            return status == ETIMEDOUT || fail(traffic, status);
        traffic->written += done;
        if (traffic->written == message->length) {
            traffic->writing = NULL;
            messages++;
        } else {
            hear(client, traffic); /* a ping cannot pass a long request */
        }
    }
    traffic->has_more = true;
    return true;
}

static bool take_push_locked(struct client *client, struct traffic *traffic, struct gateway_header header)
{
    struct wire_reader reader = {.at = traffic->body.bytes, .left = traffic->body.length};
    struct walrus_topic_info info;
    if (header.kind == GATEWAY_PUSH_END) {
        traffic->is_refused = call_outcome(WALRUS_E_IO, &traffic->body, &traffic->error) == WALRUS_E_PERMISSION &&
                              (header.flags & GATEWAY_RETRY) == 0;
        return false;
    }
    if (header.kind == GATEWAY_PUSH_CHANGE)
        events_add_locked(client, &traffic->body);
    if (header.kind == GATEWAY_PUSH_TOPIC) {
        row_get(&reader, &row_topic_info, &info);
        if (reader.failed)
            return fail(traffic, EPROTO);
        topics_note_pushed_locked(client, &info);
    }
    return true;
}

static bool take_message(struct client *client, struct traffic *traffic, struct gateway_header header)
{
    bool goes_on;
    client_note_flags(client, header.flags);
    if (header.number != 0 && header.kind != WALRUS_OK && (header.flags & GATEWAY_RETRY) != 0) {
        (void)call_outcome(header.kind, &traffic->body, &traffic->error);
        return false;
    }
    /* A node may refuse a request before it has all of it. The rest of it would be read as the next one. */
    bool is_early = traffic->writing != NULL && traffic->writing->number == header.number;
    pthread_mutex_lock(&client->mutex);
    if (header.number == 0)
        goes_on = take_push_locked(client, traffic, header);
    else
        goes_on = (calls_answer_locked(client, header, &traffic->body) && !is_early) || fail(traffic, EPROTO);
    pthread_mutex_unlock(&client->mutex);
    buffer_free(&traffic->body);
    traffic->head_bytes = 0;
    return goes_on;
}

/* Memory grows with the bytes that have arrived. Returns 0 or an errno. */
static int receive_part(struct client *client, struct traffic *traffic)
{
    size_t got = 0;
    if (traffic->head_bytes < GATEWAY_HEADER_BYTES) {
        int status = link_read_some(&client->link, traffic->head + traffic->head_bytes,
                                    GATEWAY_HEADER_BYTES - traffic->head_bytes, &got, 0);
        traffic->head_bytes += status == 0 ? got : 0;
        return status;
    }
    size_t step = MIN(gateway_header_load(traffic->head).body_bytes - traffic->body.length, RECEIVE_STEP_BYTES);
    void *room = buffer_reserve(&traffic->body, step);
    int status = room != NULL ? link_read_some(&client->link, room, step, &got, 0) : ENOMEM;
    traffic->body.length += status == 0 ? got : 0;
    return status;
}

static bool receive_some(struct client *client, struct traffic *traffic)
{
    for (int parts = 0; parts < 4 * MESSAGES_PER_TURN; parts++) {
        int status = receive_part(client, traffic);
        if (status != 0)
            return status == ETIMEDOUT || fail(traffic, status);
        hear(client, traffic);
        if (traffic->head_bytes < GATEWAY_HEADER_BYTES)
            continue;
        struct gateway_header header = gateway_header_load(traffic->head);
        if (header.body_bytes > GATEWAY_BODY_MAX)
            return fail(traffic, EPROTO);
        if (traffic->body.length == header.body_bytes && !take_message(client, traffic, header))
            return false;
    }
    traffic->has_more = true;
    return true;
}

static void learn_nodes_locked(struct client *client, struct call *call)
{
    if (call->code == WALRUS_OK)
        client_learn_nodes(client, call->reply.bytes, call->reply.length);
}

/* Pings, and says goodbye once the calls that nobody waits for are answered. */
static bool do_chores(struct client *client, struct traffic *traffic, uint64_t now)
{
    pthread_mutex_lock(&client->mutex);
    bool is_quiet = client->queue == NULL && client->sent == NULL;
    if (client->is_closing && traffic->farewell_ms == 0)
        traffic->farewell_ms = now;
    if (client->is_closing && client->has_session && is_quiet) {
        call_post_locked(client, call_create(GATEWAY_BYE));
        client->has_session = is_quiet = false;
    } else if (!client->is_closing && now >= traffic->pinged_ms + client->ping_ms) {
        struct call *ping = call_create(GATEWAY_PING);
        if (ping != NULL)
            ping->answered_locked = learn_nodes_locked;
        call_post_locked(client, ping);
        traffic->pinged_ms = now;
    }
    if (!client->is_closing && now >= traffic->tidied_ms + TIDY_MS) {
        topics_tidy_locked(client);
        stream_tidy_locked(client);
        early_forget_locked(client, false);
        traffic->tidied_ms = now;
    }
    pthread_mutex_unlock(&client->mutex);
    return traffic->farewell_ms == 0 ||
           (!is_quiet && now < traffic->farewell_ms + FAREWELL_MS && client_silent_ms(client) < FAREWELL_MS);
}

static void carry(struct client *client, struct traffic *traffic)
{
    struct pollfd wanted[] = {{.fd = client->link.fd}, {.fd = client->wake_fd, .events = POLLIN}};
    uint64_t turn_ms = monotonic_ms();
    traffic->heard_ms = traffic->pinged_ms = traffic->tidied_ms = turn_ms;
    while (receive_some(client, traffic)) {
        uint64_t now = monotonic_ms();
        if (now > turn_ms + 2 * CLIENT_PING_MS_MAX) /* this process was stopped, and has sent no ping */
            hear(client, traffic);
        turn_ms = now;
        if (now > traffic->heard_ms + client->patience_ms) {
            client_grow_patience(client);
            (void)fail(traffic, ETIMEDOUT);
            return;
        }
        if (home_has_left_node(client)) {
            (void)service_fail(&traffic->error, WALRUS_E_IO, ECONNRESET, "the cluster was recovered");
            return;
        }
        if (!do_chores(client, traffic, now) || !send_some(client, traffic))
            return;
        eventfd_t wakes;
        wanted[0].events = traffic->writing != NULL ? POLLIN | POLLOUT : POLLIN;
        if (poll(wanted, 2, traffic->has_more ? 0 : (int)client->ping_ms) > 0 && wanted[1].revents != 0)
            (void)eventfd_read(client->wake_fd, &wakes);
        traffic->has_more = false;
    }
}

bool traffic_carry(struct client *client, struct walrus_error *error)
{
    struct traffic traffic = {0};
    carry(client, &traffic);
    buffer_free(&traffic.body);
    *error = traffic.error;
    return !traffic.is_refused;
}
