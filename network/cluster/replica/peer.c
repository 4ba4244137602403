#include "network/cluster/replica/peer.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "network/cluster/replica/known_hosts.h"

#define REDIRECTS_MAX 3
#define CLOSED_RETRIES 3
#define CLOSED_RETRY_MS 50
#define READ_STEP_BYTES ((size_t)4096)

static enum walrus_code no_answer(const struct peer *peer, int status, struct walrus_error *error)
{
    /* A TLS alert does not look like a frame. */
    if (status == EMSGSIZE && peer->link.tls == NULL)
        return service_fail(error, WALRUS_E_PERMISSION, EACCES, "%s requires a cluster key; use --cluster-key",
                            peer->address);
    return service_fail(error, WALRUS_E_IO, status, "no answer from %s: %s", peer->address,
                        status == EPIPE ? "it closed the connection" : strerror(status));
}

static enum walrus_code send_message(struct peer *peer, struct buffer *message, uint64_t timeout_ms,
                                     struct walrus_error *error)
{
    int status = message->failed
                     ? ENOMEM
                     : link_write_frame(&peer->link, message->bytes, message->length, monotonic_ms() + timeout_ms);
    buffer_free(message);
    return status != 0 ? no_answer(peer, status, error) : WALRUS_OK;
}

static enum walrus_code receive_reply(struct peer *peer, size_t reply_max, uint64_t timeout_ms,
                                      struct walrus_slice *result, struct walrus_error *error)
{
    int status = link_read_frame(&peer->link, &peer->reply, reply_max, monotonic_ms() + timeout_ms);
    return status != 0 ? no_answer(peer, status, error) : peer_reply_decode(&peer->reply, result, error);
}

static enum walrus_code greet(struct replica *replica, const char *address, uint64_t id, enum peer_purpose purpose,
                              uint32_t timeout_ms, struct peer *peer, struct walrus_error *error)
{
    struct greeting greeting = {.shard_id = replica->id,
                                .purpose = purpose,
                                .group_id = replica->group_id != 0 ? replica->group_id : replica->config.order.group_id,
                                .from_id = replica->config.node_id,
                                .to_id = id,
                                .generation_id = replica->recovery.generation_id};
    const unsigned patience_ms = 2 * PEER_TIMEOUT_MS;
    struct buffer message = {0};
    struct walrus_slice result = {0};
    memcpy(greeting.address, replica->config.address, sizeof greeting.address);
    enum walrus_code code = link_connect(&peer->link, address, replica->config.key, timeout_ms, error);
    if (code != WALRUS_OK)
        return code;
    /* After a partition, a new connection works long before TCP would retransmit on the old one. */
    (void)setsockopt(peer->link.fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &patience_ms, sizeof patience_ms);
    greeting_encode(&greeting, &message);
    code = send_message(peer, &message, timeout_ms, error);
    if (code == WALRUS_OK)
        code = receive_reply(peer, (size_t)2 * PEER_MESSAGE_MAX, timeout_ms, &result, error);
    if (code == WALRUS_OK && result.length >= 8)
        peer->group_id = wire_load64(result.data);
    return code;
}

static enum walrus_code dial(struct replica *replica, const char *address, uint64_t id, enum peer_purpose purpose,
                             uint32_t timeout_ms, struct peer *peer, struct walrus_error *error)
{
    char resolved[ADDRESS_MAX];
    *peer = (struct peer){0};
    (void)snprintf(peer->address, sizeof peer->address, "%s", address);
    known_hosts_get(address, resolved);
    bool is_known = resolved[0] != '\0';
    enum walrus_code code = greet(replica, is_known ? resolved : address, id, purpose, timeout_ms, peer, error);
    if (code != WALRUS_OK && is_known)
        known_hosts_refresh(address);
    if (code == WALRUS_OK && !is_known) {
        address_of(peer->link.fd, true, resolved);
        known_hosts_put(address, resolved);
    }
    return code;
}

enum walrus_code peer_dial(struct replica *replica, const char *address, uint64_t id, enum peer_purpose purpose,
                           struct peer *peer, struct walrus_error *error)
{
    return dial(replica, address, id, purpose, PEER_TIMEOUT_MS, peer, error);
}

enum walrus_code peer_dial_briefly(struct replica *replica, const char *address, uint64_t id, uint32_t timeout_ms,
                                   struct peer *peer, struct walrus_error *error)
{
    return dial(replica, address, id, PURPOSE_CALLS, timeout_ms, peer, error);
}

void peer_close(struct peer *peer)
{
    link_close(&peer->link);
    buffer_free(&peer->reply);
}

enum walrus_code peer_send(struct peer *peer, const struct peer_call *call, uint64_t timeout_ms,
                           struct walrus_error *error)
{
    struct buffer message = {0};
    peer_call_encode(call, &message);
    return send_message(peer, &message, timeout_ms, error);
}

enum walrus_code peer_receive(struct peer *peer, uint64_t timeout_ms, struct walrus_slice *result,
                              struct walrus_error *error)
{
    return receive_reply(peer, UINT32_MAX, timeout_ms, result, error);
}

/* Returns 0 or the errno of the link. */
static int read_some_of_reply(struct peer *peer)
{
    size_t got = 0;
    int status = 0;
    if (peer->arrived_bytes < sizeof peer->head) {
        peer->reply.length = 0;
        status = link_read_some(&peer->link, peer->head + peer->arrived_bytes, sizeof peer->head - peer->arrived_bytes,
                                &got, 0);
    } else {
        size_t size = MIN(wire_load32(peer->head) - peer->reply.length, READ_STEP_BYTES);
        void *to = buffer_reserve(&peer->reply, size);
        status = to != NULL ? link_read_some(&peer->link, to, size, &got, 0) : ENOMEM;
        peer->reply.length += status == 0 ? got : 0;
    }
    if (status == 0)
        peer->arrived_bytes += got;
    return status;
}

bool peer_try_receive(struct peer *peer, enum walrus_code *code, struct walrus_slice *result)
{
    int status = 0;
    while (status == 0 && peer->arrived_bytes < sizeof peer->head + (size_t)wire_load32(peer->head))
        status = read_some_of_reply(peer);
    if (status == ETIMEDOUT)
        return false;
    peer->arrived_bytes = 0;
    *code = status == 0 ? peer_reply_decode(&peer->reply, result, NULL) : WALRUS_E_IO;
    return true;
}

enum walrus_code peer_call(struct peer *peer, const struct peer_call *call, uint64_t timeout_ms,
                           struct walrus_slice *result, struct walrus_error *error)
{
    enum walrus_code code = peer_send(peer, call, timeout_ms, error);
    return code == WALRUS_OK ? peer_receive(peer, timeout_ms, result, error) : code;
}

/* A member that does not lead replies with the leader's address. The leader's reply is empty. */
enum walrus_code peer_call_leader(struct replica *replica, const char *address, const struct peer_call *call,
                                  struct walrus_error *error)
{
    char next[ADDRESS_MAX];
    (void)snprintf(next, sizeof next, "%s", address);
    for (unsigned i = 0; i < REDIRECTS_MAX; i++) {
        struct peer peer;
        struct walrus_slice result = {0};
        enum walrus_code code = peer_dial(replica, next, 0, PURPOSE_CALLS, &peer, error);
        if (code == WALRUS_OK)
            code = peer_call(&peer, call, replica->config.write_timeout_ms + PEER_TIMEOUT_MS, &result, error);
        bool redirected = code == WALRUS_OK && result.length > 0 && result.length < sizeof next;
        if (redirected)
            (void)snprintf(next, sizeof next, "%.*s", (int)result.length, (const char *)result.data);
        peer_close(&peer);
        if (!redirected)
            return code;
    }
    return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "the cluster is electing a leader");
}

bool peer_may_recover(enum walrus_code code)
{
    return code == WALRUS_E_IO || code == WALRUS_E_WOULD_BLOCK || code == WALRUS_E_DELETED;
}

static bool is_closed(const struct walrus_error *error)
{
    return error->code == WALRUS_E_IO && (error->system_errno == EPIPE || error->system_errno == ECONNRESET);
}

bool peer_is_silent(const struct walrus_error *error)
{
    const int number = error->system_errno;
    bool is_local =
        number == EMFILE || number == ENFILE || number == ENOMEM || number == ENOBUFS || number == EADDRNOTAVAIL;
    return error->code == WALRUS_E_IO && !is_local;
}

bool peer_may_hide_group(const struct walrus_error *error)
{
    const int number = error->system_errno;
    bool has_no_replica = error->code == WALRUS_E_WOULD_BLOCK;
    bool has_other_group =
        error->code == WALRUS_E_PERMISSION && (number == EPERM || number == PEER_REPLACED || number == PEER_REFOUNDED);
    return !peer_is_silent(error) && !has_no_replica && !has_other_group;
}

bool peer_deserves_retry(const struct walrus_error *error, unsigned attempt)
{
    if (!is_closed(error) || attempt >= CLOSED_RETRIES)
        return false;
    sleep_ms(CLOSED_RETRY_MS);
    return true;
}
