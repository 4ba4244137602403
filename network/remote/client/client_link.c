/*
 * client_link.c - the link thread: connects to a node, and moves on when the node fails.
 *
 * A node has failed if the connection ends, if it says that it cannot answer, or if it stays silent despite pings. The
 * thread then resumes the session on the next node. It goes on until the client closes or the credential is revoked.
 * While the nodes have another key or protocol, calls fail, and the thread keeps trying in case that is a mistake.
 */
#include "network/remote/client/client_state.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/socket.h>

#include "service/base/clock.h"
#include "service/base/outage.h"
#include "service/net/credential.h"

#define PATIENCE_MS 3000U /* doubles while nodes stay silent, because they may only be slow */
#define PATIENCE_MS_MAX 12000U
#define STEADY_MS 30000U /* a connection that lasts this long restores the first patience */
#define PING_MS_MIN 10U
#define ROUND_PAUSE_MS 100U
#define ROUND_PAUSE_MS_MAX 500U /* for a shard that stays unavailable */
#define DIALS_PER_ROUND 3U
#define FIRST_CONTACT_MS 15000U /* for nodes that accept connections and are still electing a leader */
#define REFUSED_MS 1000U        /* one failed handshake may be an accident */
#define HELLO_REPLY_BYTES_MAX 65536U

static void tell(const struct client *client, const char *first, const char *second, const char *third)
{
    char text[ADDRESS_MAX + sizeof client->end.message + 64];
    (void)snprintf(text, sizeof text, "%s%s%s", first, second, third);
    if (client->config.tell != NULL)
        client->config.tell(client->config.context, text);
}

static uint64_t outage_shard(const struct client *client)
{
    return client->is_sharded ? client->config.shard : GATEWAY_DIRECTORY_SHARD;
}

static void tell_outage(const struct client *client, uint64_t shard, uint64_t since_ns, const char *reason)
{
    if (client->config.tell_outage != NULL)
        client->config.tell_outage(client->config.context, shard, since_ns, reason);
}

static bool is_closing(struct client *client)
{
    pthread_mutex_lock(&client->mutex);
    bool closing = client->is_closing;
    pthread_mutex_unlock(&client->mutex);
    return closing;
}

/* ---- sessions ---------------------------------------------------------------------------------------------------- */

static void choose_session_locked(struct client *client)
{
    uint64_t session = 0;
    while (getrandom(&session, sizeof session, 0) != sizeof session || session == 0) {
    }
    client->session = session;
    client->has_session = client->has_predecessor = false;
    if (client->config.identity != NULL)
        client->config.identity->sessions[client->config.shard] = session;
}

_Static_assert(sizeof(((struct client_identity *)NULL)->sessions) / sizeof(uint64_t) > GATEWAY_SHARD_MAX, "all shards");

/* No other thread runs yet. */
static void begin_identity(struct client *client)
{
    const struct client_identity *identity = client->config.identity;
    client->session = identity != NULL ? identity->sessions[client->config.shard] : 0;
    client->has_session = client->has_predecessor = client->session != 0;
    if (!client->has_predecessor)
        choose_session_locked(client);
    if (identity != NULL && client->config.shard == GATEWAY_FIRST_SHARD) {
        const struct client_node_list *known = &identity->nodes[identity->current != 0];
        client_nodes_learn(&client->nodes, &(struct wire_reader){.at = known->bytes, .left = known->length});
    }
}

/* Every node has the directory, so the list of its client is complete. */
static void share_nodes(struct client *client, bool is_complete)
{
    struct client_family *family = client->config.family;
    if (family == NULL)
        return;
    pthread_mutex_lock(&family->mutex);
    family->nodes.count = is_complete ? 0 : family->nodes.count;
    client_nodes_merge(&family->nodes, &client->nodes);
    if (client->is_sharded)
        client_nodes_merge(&client->nodes, &family->nodes);
    pthread_mutex_unlock(&family->mutex);
}

void client_learn_nodes(struct client *client, const uint8_t *list, size_t length)
{
    struct client_identity *identity = client->config.identity;
    client_nodes_learn(&client->nodes, &(struct wire_reader){.at = list, .left = length});
    share_nodes(client, length > 0 && (client->config.shard == GATEWAY_DIRECTORY_SHARD || !client->is_sharded));
    if (identity != NULL && client->config.shard == GATEWAY_FIRST_SHARD && length > 0) {
        struct client_node_list *spare = &identity->nodes[!identity->current];
        spare->length = (uint32_t)MIN(length, sizeof spare->bytes);
        memcpy(spare->bytes, list, spare->length);
        identity->current = !identity->current;
    }
}

static void end_for_good(struct client *client, const struct walrus_error *error)
{
    tell(client, error->message, "", "");
    tell_outage(client, outage_shard(client), realtime_ns(), error->message);
    /* This comes first, because a caller whose call has failed asks the router whether it is cut off. */
    if (client->config.ended != NULL)
        client->config.ended(client->config.context);
    pthread_mutex_lock(&client->mutex);
    client->end = *error;
    client->face.broken = true;
    calls_fail_locked(client, true, error);
    topics_wake_all_locked(client);
    pthread_mutex_unlock(&client->mutex);
    (void)shutdown(client->face.fd, SHUT_RDWR);
}

static void note_expiry(struct client *client)
{
    struct walrus_error error = {0};
    (void)service_fail(&error, WALRUS_E_IO, ECONNRESET,
                       "the session has expired; changes that had no answer may have been applied%s",
                       client->config.renews_session ? "; " OUTAGE_OF_SESSION : "");
    if (!client->config.renews_session) {
        end_for_good(client, &error);
        return;
    }
    tell(client, error.message, "", "");
    client->has_new_history = true; /* no session outlives a restore */
    pthread_mutex_lock(&client->mutex);
    choose_session_locked(client);
    calls_fail_locked(client, false, &error);
    pthread_mutex_unlock(&client->mutex);
}

/* ---- connecting -------------------------------------------------------------------------------------------------- */

enum contact {
    CONTACT_MADE,
    CONTACT_NONE,      /* nothing listens there */
    CONTACT_NOT_READY, /* the node is there, and cannot answer now */
    CONTACT_WRONG_KEY,
    CONTACT_REFUSED,
    CONTACT_EXPIRED
};

void client_note_flags(struct client *client, uint32_t flags)
{
    if ((flags & GATEWAY_SHARDED) == 0 || client->is_sharded)
        return;
    client->is_sharded = true;
    if (client->config.found_shards != NULL)
        client->config.found_shards(client->config.context);
}

static void set_doubt(struct client *client, bool is_doubted)
{
    pthread_mutex_lock(&client->mutex);
    if (!is_doubted || client->doubted_ms == 0)
        client->doubted_ms = is_doubted ? monotonic_ms() : 0;
    pthread_mutex_unlock(&client->mutex);
}

static uint64_t wishes_of(const struct client *client)
{
    unsigned heard = client->is_lazy ? client->service->heard_classes : CHANGE_ANY;
    heard = client->config.hears_changes && !client->has_predecessor ? heard : 0;
    return GATEWAY_IS_CURRENT | (heard != 0 ? GATEWAY_HEAR_CHANGES : 0) |
           ((heard & CHANGE_APPEND) != 0 ? GATEWAY_HEAR_APPENDS : 0) |
           (client->is_sharded || client->status.connections > 0 ? 0 : GATEWAY_UNLESS_SHARDED);
}

/* Returns 0 or an errno. */
static int say_hello(struct client *client, struct gateway_header *header, struct buffer *body)
{
    const uint64_t deadline_ms = monotonic_ms() + client->patience_ms;
    uint8_t head[GATEWAY_HEADER_BYTES] = {0};
    if (client->config.dial == NULL)
        buffer_append(body, GATEWAY_MAGIC, GATEWAY_MAGIC_BYTES);
    const size_t head_at = body->length;
    buffer_append(body, head, sizeof head);
    wire_put_number(body, GATEWAY_VERSION);
    wire_put_number(body, client->session);
    wire_put_number(body, client->has_session);
    wire_put_number(body, wishes_of(client));
    wire_put_number(body, client->config.shard);
    home_put_wanted(client, body);
    if (body->failed)
        return ENOMEM;
    const uint32_t body_bytes = (uint32_t)(body->length - head_at - sizeof head);
    gateway_header_store(body->bytes + head_at, (struct gateway_header){body_bytes, GATEWAY_HELLO, 0, 1});
    int status = link_write(&client->link, body->bytes, body->length, deadline_ms);
    if (status == 0)
        status = link_read(&client->link, head, sizeof head, deadline_ms);
    *header = gateway_header_load(head);
    if (status != 0 || header->body_bytes > HELLO_REPLY_BYTES_MAX)
        return status != 0 ? status : EPROTO;
    buffer_clear(body);
    uint8_t *room = buffer_extend(body, header->body_bytes);
    return room != NULL ? link_read(&client->link, room, header->body_bytes, deadline_ms) : ENOMEM;
}

static struct client_greeting read_greeting(struct wire_reader *reply)
{
    struct client_greeting greeting = {0};
    (void)wire_number(reply); /* whether it is a cluster */
    greeting.names.log = wire_number(reply);
    greeting.names.cluster = wire_number(reply);
    greeting.names.history = wire_number(reply);
    greeting.generations = gateway_generations_get(reply);
    return greeting;
}

static enum contact judge_hello(struct client *client, const char *address, struct gateway_header header,
                                const struct buffer *body, struct walrus_error *error)
{
    struct wire_reader reply = {.at = body->bytes, .left = body->length};
    enum walrus_code code = call_outcome(header.number == 0 ? WALRUS_E_IO : header.kind, body, error);
    if (code != WALRUS_OK && (header.flags & GATEWAY_FOREIGN) != 0)
        return CONTACT_NOT_READY;
    client_note_flags(client, header.flags);
    if (code != WALRUS_OK && (header.flags & GATEWAY_ELSEWHERE) != 0) {
        (void)wire_block(&reply); /* the error */
        client_nodes_redirect(&client->nodes, &reply);
        share_nodes(client, false);
    }
    if (code != WALRUS_OK && (header.flags & GATEWAY_RETRY) != 0)
        return CONTACT_NOT_READY;
    if (code != WALRUS_OK)
        return code == WALRUS_E_DELETED && client->has_session ? CONTACT_EXPIRED : CONTACT_REFUSED;
    uint64_t version = wire_number(&reply);
    const char *release = row_get_text(&reply);
    if (!reply.failed && version_is_too_old(release)) {
        (void)service_fail(error, WALRUS_E_VERSION, ENOEXEC,
                           "%s runs version %.20s, which is too old for this client; upgrade the server", address,
                           release);
        return CONTACT_REFUSED;
    }
    uint64_t rights = wire_number(&reply);
    uint64_t uid = wire_number(&reply);
    (void)wire_number(&reply); /* the gid */
    uint64_t ping_ms = wire_number(&reply);
    const struct client_greeting greeting = read_greeting(&reply);
    if (reply.failed || version != GATEWAY_VERSION) {
        (void)service_fail(error, WALRUS_E_VERSION, EPROTO, "%s uses another version of the protocol", address);
        return CONTACT_REFUSED;
    }
    if (!home_accept(client, &greeting)) {
        (void)service_fail(error, WALRUS_E_NOT_FOUND, EREMOTE, "%s " GENERATION_IS_OLDER, address);
        return CONTACT_NOT_READY;
    }
    client->ping_ms = MAX(MIN(ping_ms, CLIENT_PING_MS_MAX), PING_MS_MIN);
    client->has_session = true;
    if (client->config.family != NULL) {
        client->config.family->lacked_rights = RIGHT_ANY & ~(unsigned)rights;
        client->config.family->is_limited = uid != 0 && uid != CREDENTIAL_NO_ID;
    }
    client_learn_nodes(client, reply.at, reply.left);
    return CONTACT_MADE;
}

static enum contact greet(struct client *client, const char *address, struct walrus_error *error)
{
    struct gateway_header header = {0};
    struct buffer body = {0};
    const struct client_config *config = &client->config;
    enum walrus_code code =
        config->dial != NULL ? config->dial(config->context, config->shard, client->dial_count++, &client->link, error)
                             : link_connect_unless(&client->link, address, config->key, (uint32_t)client->patience_ms,
                                                   &client->face.fd, error);
    if (code != WALRUS_OK)
        return code == WALRUS_E_PERMISSION ? CONTACT_WRONG_KEY : CONTACT_NONE;
    int status = say_hello(client, &header, &body);
    enum contact contact = status == 0 ? judge_hello(client, address, header, &body, error) : CONTACT_NOT_READY;
    buffer_free(&body);
    if (status != 0)
        (void)service_fail(error, WALRUS_E_IO, status, "%s did not answer: %s", address, strerror(status));
    if (contact != CONTACT_MADE) {
        link_close(&client->link);
        if (client->is_sharded)
            set_doubt(client, true);
    }
    return contact;
}

/* Returns 0 or an errno. The connection has asked for no pushes, so the next message is the answer. */
static int say_bye(struct client *client)
{
    const uint64_t deadline_ms = monotonic_ms() + client->patience_ms;
    uint8_t head[GATEWAY_HEADER_BYTES];
    gateway_header_store(head, (struct gateway_header){0, GATEWAY_BYE, 0, 2});
    int status = link_write(&client->link, head, sizeof head, deadline_ms);
    if (status == 0)
        status = link_read(&client->link, head, sizeof head, deadline_ms);
    struct gateway_header header = gateway_header_load(head);
    return status == 0 && (header.number != 2 || header.kind != WALRUS_OK) ? EAGAIN : status;
}

/* Resumes the session of a dead client, which shuts its connections out, and ends it. CONTACT_MADE: it is gone. */
static enum contact end_predecessor(struct client *client, const char *address, struct walrus_error *error)
{
    enum contact contact = greet(client, address, error);
    /* The session of another credential is out of reach, and the claim timeout ends it. */
    bool is_foreign = contact == CONTACT_REFUSED && error->code == WALRUS_E_INVALID && error->system_errno == EACCES;
    if (contact != CONTACT_MADE && contact != CONTACT_EXPIRED && !is_foreign)
        return contact;
    int status = contact == CONTACT_MADE ? say_bye(client) : 0;
    link_close(&client->link);
    if (status != 0) {
        (void)service_fail(error, WALRUS_E_IO, status, "cannot end the previous session: %s", strerror(status));
        return CONTACT_NOT_READY;
    }
    pthread_mutex_lock(&client->mutex);
    choose_session_locked(client);
    pthread_mutex_unlock(&client->mutex);
    return CONTACT_MADE;
}

static bool is_of_older_generation(const struct walrus_error *error)
{
    return error->system_errno == EREMOTE && strstr(error->message, GENERATION_IS_OLDER) != NULL;
}

static enum contact contact_next(struct client *client, struct walrus_error *error)
{
    char address[ADDRESS_MAX];
    const struct client_config *config = &client->config;
    (void)snprintf(address, sizeof address, "%s", config->dial != NULL ? "a peer" : client_nodes_next(&client->nodes));
    enum contact contact = client->has_predecessor ? end_predecessor(client, address, error) : CONTACT_MADE;
    if (contact == CONTACT_MADE)
        contact = greet(client, address, error);
    /* An operator must act on this reason, so no other one of the same outage may hide it. */
    if (contact == CONTACT_NOT_READY && !client->has_told_older && is_of_older_generation(error)) {
        tell(client, "the node at ", address, " " GENERATION_IS_OLDER);
        client->has_told_older = true;
    }
    if (contact != CONTACT_MADE)
        return contact;
    client->has_told_older = false;
    pthread_mutex_lock(&client->mutex);
    client->doubted_ms = 0;
    client->silent_since_ms = 0;
    client->refusal = (struct walrus_error){0};
    if (config->family != NULL)
        config->family->connections++;
    memcpy(client->status.node, address, sizeof address);
    if (client->status.connections++ > 0) {
        if (client->has_new_history)
            topics_doubt_all_locked(client);
        topics_watch_again_locked(client);
        events_add_locked(client, NULL);
    }
    client->has_new_history = false;
    pthread_mutex_unlock(&client->mutex);
    return CONTACT_MADE;
}

void client_grow_patience(struct client *client)
{
    client->patience_ms = MIN(2 * client->patience_ms, PATIENCE_MS_MAX);
}

static bool is_lasting_refusal(enum contact contact, const struct walrus_error *error)
{
    return contact == CONTACT_WRONG_KEY || (contact == CONTACT_REFUSED && error->code == WALRUS_E_VERSION);
}

/*
 * Tries each address once. Returns the most telling outcome, with its error. `*is_refused` says that waiting will not
 * help: no node has accepted the key, and at least half of the addresses have refused it. Fewer may be strangers.
 */
static enum contact contact_any(struct client *client, bool *is_refused, struct walrus_error *error)
{
    enum contact best = CONTACT_NONE;
    unsigned refusal_count = 0;
    bool was_slow = false;
    const bool was_sharded = client->is_sharded;
    const bool dials = client->config.dial != NULL;
    if (dials)
        set_doubt(client, true);
    share_nodes(client, false);
    *is_refused = false;
    for (unsigned tried = 0; tried < (dials ? DIALS_PER_ROUND : client->nodes.count) && !is_closing(client); tried++) {
        struct walrus_error own = {0};
        enum contact contact = contact_next(client, &own);
        bool is_final = contact == CONTACT_MADE || contact == CONTACT_EXPIRED || client->is_sharded != was_sharded ||
                        (contact == CONTACT_REFUSED && own.code == WALRUS_E_PERMISSION);
        refusal_count += is_lasting_refusal(contact, &own);
        was_slow = was_slow || own.system_errno == ETIMEDOUT;
        if (is_final || best == CONTACT_NONE || contact == CONTACT_NOT_READY) {
            best = contact;
            *error = own;
        }
        if (is_final)
            return best;
    }
    if (was_slow)
        client_grow_patience(client);
    if (best == CONTACT_NONE && !dials) /* the network is to blame, so calls wait */
        set_doubt(client, false);
    *is_refused = !dials && is_lasting_refusal(best, error) && 2 * refusal_count >= client->nodes.count;
    return best;
}

enum walrus_code client_link_open(struct client *client, struct walrus_error *error)
{
    const struct client_config *config = &client->config;
    const uint64_t began_ms = monotonic_ms();
    enum contact contact;
    bool is_refused;
    client->patience_ms = PATIENCE_MS;
    begin_identity(client);
    client->nodes.redirect_count = (unsigned)client->session; /* spreads the clients over a shard's nodes */
    if (client->is_lazy)
        return WALRUS_OK;
    while ((contact = contact_any(client, &is_refused, error)) == CONTACT_NOT_READY) {
        if (client->is_sharded) {
            client->is_lazy = true;
            client->doubted_ms = 0;
            return WALRUS_OK;
        }
        uint64_t waited_ms = monotonic_ms() - began_ms;
        if (waited_ms >= (config->timeout_ms != 0 ? config->timeout_ms : FIRST_CONTACT_MS))
            break;
        sleep_ms(ROUND_PAUSE_MS);
    }
    if (contact == CONTACT_NOT_READY)
        error->code = WALRUS_E_IO;
    return contact == CONTACT_MADE ? WALRUS_OK : error->code;
}

/* What reconnect() has found and told so far. */
struct outage {
    uint64_t shard;
    uint64_t since_ns;   /* on the real-time clock; 0 until all addresses have failed */
    uint64_t refused_ms; /* since when every round has been refused; or 0 */
    bool has_told_reason;
};

/* `error` NULL: the round was not refused. Returns true if that changes what calls do. */
static bool update_refusal(struct client *client, struct outage *outage, const struct walrus_error *error)
{
    if (error == NULL)
        outage->refused_ms = 0;
    else if (outage->refused_ms == 0)
        outage->refused_ms = monotonic_ms();
    bool fails_calls = error != NULL && monotonic_ms() >= outage->refused_ms + REFUSED_MS;
    pthread_mutex_lock(&client->mutex);
    bool changes = fails_calls != (client->refusal.code != WALRUS_OK);
    client->refusal = fails_calls ? *error : (struct walrus_error){0};
    if (changes && fails_calls)
        topics_wake_all_locked(client);
    pthread_mutex_unlock(&client->mutex);
    return changes;
}

static void note_failed_round(struct client *client, struct outage *outage, enum contact contact, bool is_refused,
                              const struct walrus_error *error)
{
    bool has_news = update_refusal(client, outage, is_refused ? error : NULL) || outage->since_ns == 0;
    if (outage->since_ns == 0)
        outage->since_ns = realtime_ns() - client_silent_ms(client) * 1000000;
    if (has_news)
        tell_outage(client, outage->shard, outage->since_ns, error->message);
    if (!outage->has_told_reason && contact != CONTACT_NONE && !is_of_older_generation(error)) {
        tell(client, "still waiting for a node: ", error->message, "");
        outage->has_told_reason = true;
    }
}

/* False if the client has ended. */
static bool reconnect(struct client *client)
{
    struct walrus_error error = {0};
    struct outage outage = {.shard = outage_shard(client)};
    uint64_t pause_ms = ROUND_PAUSE_MS;
    while (!is_closing(client) && client->end.code == WALRUS_OK) {
        bool is_refused;
        enum contact contact = contact_any(client, &is_refused, &error);
        if (contact == CONTACT_MADE) {
            if (outage.has_told_reason || client->status.connections > 1)
                tell(client, "connected to ", client->status.node, "");
            if (outage.since_ns != 0)
                tell_outage(client, outage.shard, 0, "");
            return true;
        }
        if (contact == CONTACT_EXPIRED) {
            note_expiry(client);
        } else if (contact == CONTACT_REFUSED && error.code == WALRUS_E_PERMISSION) {
            end_for_good(client, &error);
        } else if (!is_closing(client)) {
            note_failed_round(client, &outage, contact, is_refused, &error);
            sleep_ms(pause_ms);
            if ((client->is_sharded || is_refused) && pause_ms < ROUND_PAUSE_MS_MAX)
                pause_ms += ROUND_PAUSE_MS / 10;
        }
    }
    return false;
}

void *client_link_main(void *argument)
{
    struct client *client = argument;
    struct pollfd first_call = {.fd = client->wake_fd, .events = POLLIN};
    pthread_setname_np(pthread_self(), "walrus-link");
    while (client->is_lazy && poll(&first_call, 1, -1) < 0) {
    }
    if (client->is_lazy && !reconnect(client))
        return NULL;
    do {
        struct walrus_error error;
        char node[ADDRESS_MAX + 16];
        const uint64_t began_ms = monotonic_ms();
        bool is_admitted = traffic_carry(client, &error);
        link_close(&client->link);
        (void)snprintf(node, sizeof node, "lost %s", client->status.node);
        pthread_mutex_lock(&client->mutex);
        client->status.node[0] = '\0';
        client_expect_answer(client);
        calls_rewind_locked(client);
        pthread_mutex_unlock(&client->mutex);
        if (is_closing(client))
            break;
        if (!is_admitted)
            end_for_good(client, &error);
        else
            tell(client, node, ": ", error.message);
        if (monotonic_ms() > began_ms + STEADY_MS)
            client->patience_ms = PATIENCE_MS;
        else if (monotonic_ms() < began_ms + ROUND_PAUSE_MS)
            sleep_ms(ROUND_PAUSE_MS);
    } while (reconnect(client));
    return NULL;
}
