#include "network/cluster/replica/forwarder.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include "network/cluster/replica/peer.h"
#include "service/base/clock.h"

#define LOOK_INTERVAL_MS 100

/* Connections are kept, because the leadership rotates. */
struct route {
    uint64_t id; /* 0: not connected */
    struct peer peer;
};

static void disconnect(struct route *route)
{
    if (route->id != 0)
        peer_close(&route->peer);
    route->id = 0;
}

static bool connect_route(struct replica *replica, struct route *route, uint64_t leader, const char *address)
{
    struct walrus_error error;
    uint8_t byte = 0;
    size_t got = 0;
    /* The peer sends nothing, so anything but a timeout means that it has closed the connection. */
    if (route->id == leader && link_read_some(&route->peer.link, &byte, 1, &got, 0) == ETIMEDOUT)
        return true;
    disconnect(route);
    outbox_rewind(replica->outbox);
    route->id = leader;
    if (peer_dial(replica, address, leader, PURPOSE_FORWARD, &route->peer, &error) == WALRUS_OK)
        return true;
    replica_complain(replica, "cannot reach the leader, node %" PRIu64 ": %s", leader, error.message);
    disconnect(route);
    return false;
}

static void forward(struct replica *replica, struct route routes[MEMBERS_MAX], struct buffer *chunk)
{
    char address[ADDRESS_MAX];
    uint64_t term = 0;
    uint64_t leader = replica_leader(replica, &term, address);
    struct route *route = &routes[leader % MEMBERS_MAX];
    if (leader == 0 || leader == replica->config.node_id)
        return;
    if (!connect_route(replica, route, leader, address)) {
        (void)replica_wait(replica, LOOK_INTERVAL_MS);
        return;
    }
    uint64_t patience_ms = 2 * replica->config.election_timeout_ms;
    while (route->id != 0 && outbox_next(replica->outbox, term, chunk)) {
        if (link_write_frame(&route->peer.link, chunk->bytes, chunk->length, monotonic_ms() + patience_ms) != 0)
            disconnect(route);
    }
}

void *forwarder_run(void *argument)
{
    struct replica *replica = argument;
    struct route routes[MEMBERS_MAX] = {0};
    struct buffer chunk = {0};
    while (!replica_is_stopping(replica)) {
        forward(replica, routes, &chunk);
        pthread_mutex_lock(&replica->mutex);
        if (!replica->forward_due && !replica_is_stopping(replica))
            wait_ms(&replica->to_forward, &replica->mutex, replica_pace_ms(replica, LOOK_INTERVAL_MS));
        replica->forward_due = false;
        pthread_mutex_unlock(&replica->mutex);
    }
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        disconnect(&routes[i]);
    buffer_free(&chunk);
    return NULL;
}
