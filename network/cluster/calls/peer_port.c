#include "network/cluster/calls/peer_port.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include <utlist.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/net/listener.h"
#include "service/net/local_user.h"
#include "network/remote/router/directory_calls.h"

#define CONNECTIONS_MAX 4096

struct peer_port {
    const struct cluster_config *config;
    struct peer_guests guests;
    struct listener *listener;
    pthread_mutex_t mutex; /* guards the rest */
    pthread_cond_t left;
    struct raft_transport *replicas[SHARDS_MAX + 1];
    struct peer_visit *visits;
};

static bool is_sharded(const struct peer_port *port)
{
    return port->guests.is_sharded != NULL && port->guests.is_sharded(port->guests.context);
}

/*
 * A node that is looking for its cluster has one replica. That one hears of every member that calls the node, whatever
 * the shard. It also keeps the complaints about connections without a greeting.
 */
static void enter(struct peer_port *port, struct peer_visit *visit, uint64_t shard_id)
{
    pthread_mutex_lock(&port->mutex);
    visit->transport = shard_id <= SHARDS_MAX ? port->replicas[shard_id] : NULL;
    if (visit->transport == NULL)
        visit->transport = port->replicas[port->replicas[DIRECTORY_SHARD] != NULL ? DIRECTORY_SHARD : FIRST_SHARD];
    if (visit->transport != NULL)
        DL_APPEND(port->visits, visit);
    pthread_mutex_unlock(&port->mutex);
}

struct replica *peer_port_borrow(struct peer_port *port, uint64_t shard_id, struct peer_visit *visit)
{
    pthread_mutex_lock(&port->mutex);
    *visit = (struct peer_visit){.fd = -1, .transport = shard_id <= SHARDS_MAX ? port->replicas[shard_id] : NULL};
    if (visit->transport != NULL)
        DL_APPEND(port->visits, visit);
    pthread_mutex_unlock(&port->mutex);
    return visit->transport != NULL ? visit->transport->replica : NULL;
}

void peer_port_return(struct peer_port *port, struct peer_visit *visit)
{
    if (visit->transport == NULL)
        return;
    pthread_mutex_lock(&port->mutex);
    DL_DELETE(port->visits, visit);
    pthread_cond_broadcast(&port->left);
    pthread_mutex_unlock(&port->mutex);
}

static enum walrus_code check_greeting(struct peer_port *port, struct replica *replica, const struct greeting *greeting,
                                       struct walrus_error *error)
{
    const char *address = port->config->address;
    bool has_shard = replica != NULL && replica->id == greeting->shard_id;
    if (greeting->group_id == 0 && greeting->shard_id == FIRST_SHARD && is_sharded(port))
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EXDEV, "%s belongs to a cluster with shards", address);
    if (has_shard || (replica != NULL && replica->group_id == 0 && greeting->group_id != 0))
        return peer_server_check(replica, greeting, error);
    if (replica == NULL)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "%s is starting", address);
    return service_fail(error, WALRUS_E_WOULD_BLOCK, ENXIO, "%s has no shard %" PRIu64, address, greeting->shard_id);
}

static void complain(const struct peer_visit *visit, const char *reason)
{
    char host[ADDRESS_MAX];
    address_of(visit->fd, true, host);
    host[strrchr(host, ':') != NULL ? (size_t)(strrchr(host, ':') - host) : strlen(host)] = '\0';
    if (visit->transport != NULL)
        replica_complain(visit->transport->replica, "refused a peer at %s: %s", host, reason);
}

/* Closing a socket with unread bytes resets the connection, and the peer could miss that it was refused. */
static void drain(int fd, uint64_t deadline_ms)
{
    struct link plain = {.fd = fd};
    uint8_t unread[1024];
    size_t count = 0;
    (void)shutdown(fd, SHUT_WR);
    while (monotonic_ms() < deadline_ms && link_read_some(&plain, unread, sizeof unread, &count, deadline_ms) == 0) {
    }
}

/* A peer controls the cluster, so allow_other does not admit one. */
static enum walrus_code check_user(const struct peer_port *port, int fd, struct walrus_error *error)
{
    struct local_user user;
    if (!port->config->checks_local_users)
        return WALRUS_OK;
    local_user_find(fd, &user);
    if (user.standing == LOCAL_OWNER)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_PERMISSION, EACCES,
                        "%s admits only peers of its own user and machine; others need --cluster-key or --insecure",
                        port->config->address);
}

/* Enters a replica in any case. */
static bool greet(struct peer_port *port, struct peer_visit *visit, struct link *link, struct greeting *greeting)
{
    static const uint8_t alert[] = {0x15, 0x03, 0x03, 0x00, 0x02, 0x02, 0x28}; /* TLS: handshake failure */
    struct buffer bytes = {0};
    struct walrus_error error;
    uint64_t deadline_ms = monotonic_ms() + PEER_TIMEOUT_MS;
    int status = link_begin(link, visit->fd, port->config->key, true, deadline_ms);
    if (status == 0)
        status = link_read_frame(link, &bytes, PEER_MESSAGE_MAX, deadline_ms);
    enum walrus_code code = greeting_decode(&bytes, greeting, &error);
    enter(port, visit, code == WALRUS_OK ? greeting->shard_id : UINT64_MAX);
    if (status == EKEYREJECTED) {
        complain(visit, "it has a different cluster key or none");
        (void)send(visit->fd, alert, sizeof alert, MSG_NOSIGNAL);
        drain(visit->fd, deadline_ms);
    }
    if (status != 0 && status != EMSGSIZE) {
        buffer_free(&bytes);
        return false;
    }
    struct replica *replica = visit->transport != NULL ? visit->transport->replica : NULL;
    if (replica != NULL)
        (void)say_of_shard(replica->config.order.is_placed ? (int)replica->id : SAY_ONLY_SHARD);
    if (code == WALRUS_OK)
        code = check_user(port, visit->fd, &error);
    if (code == WALRUS_OK)
        code = check_greeting(port, replica, greeting, &error);
    if (code != WALRUS_OK && code != WALRUS_E_WOULD_BLOCK)
        complain(visit, error.message);
    peer_reply_begin(&bytes);
    wire_put_number(&bytes, replica != NULL ? replica->group_id : 0);
    if (code != WALRUS_OK)
        peer_reply_failure(&error, &bytes);
    bool is_sent =
        !bytes.failed && link_write_frame(link, bytes.bytes, bytes.length, monotonic_ms() + PEER_TIMEOUT_MS) == 0;
    buffer_free(&bytes);
    if (status == EMSGSIZE) /* as for a peer that has a key, if this node has none */
        drain(visit->fd, deadline_ms);
    return is_sent && code == WALRUS_OK;
}

static void serve(int fd, void *context)
{
    struct peer_port *port = context;
    struct peer_visit visit = {.fd = fd};
    struct link link = {.fd = -1};
    struct greeting greeting;
    bool is_handed_over =
        greet(port, &visit, &link, &greeting) && peer_server_serve(visit.transport, &port->guests, &link, &greeting);
    link_end(&link);
    if (!is_handed_over)
        (void)shutdown(fd, SHUT_RDWR);
    peer_port_return(port, &visit);
}

void peer_port_add(struct peer_port *port, struct raft_transport *transport)
{
    pthread_mutex_lock(&port->mutex);
    port->replicas[transport->replica->id] = transport;
    pthread_mutex_unlock(&port->mutex);
}

void peer_port_remove(struct peer_port *port, const struct replica *replica)
{
    pthread_mutex_lock(&port->mutex);
    port->replicas[replica->id] = NULL;
    for (bool has_visits = true; has_visits;) {
        has_visits = false;
        for (const struct peer_visit *visit = port->visits; visit != NULL; visit = visit->next) {
            if (visit->transport->replica != replica)
                continue;
            has_visits = true;
            if (visit->fd >= 0)
                (void)shutdown(visit->fd, SHUT_RDWR);
        }
        if (has_visits)
            pthread_cond_wait(&port->left, &port->mutex);
    }
    pthread_mutex_unlock(&port->mutex);
}

enum walrus_code peer_port_start(const struct cluster_config *config, const struct peer_guests *guests,
                                 struct peer_port **port, struct walrus_error *error)
{
    struct peer_port *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "start the node");
    *made = (struct peer_port){
        .config = config, .guests = *guests, .mutex = PTHREAD_MUTEX_INITIALIZER, .left = PTHREAD_COND_INITIALIZER};
    const struct listener_config listening = {.fd = config->listen_fd,
                                              .name = "walrus-peer",
                                              .connections_max = CONNECTIONS_MAX,
                                              .serve = serve,
                                              .context = made};
    *port = made; /* the guests' callbacks use it, and a peer may be waiting already */
    enum walrus_code code = listener_start(&listening, &made->listener, error);
    if (code != WALRUS_OK) {
        *port = NULL;
        free(made);
    }
    return code;
}

void peer_port_stop(struct peer_port *port)
{
    if (port != NULL)
        listener_stop(port->listener);
    free(port);
}
