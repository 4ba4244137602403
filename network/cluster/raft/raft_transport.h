/*
 * raft_transport.h - gives libraft its streams, after our greeting and TLS handshake.
 *
 * Each stream carries messages one way. A plain socket is handed to libraft itself. With TLS, libraft gets one end of a
 * socket pair, and a thread copies between the other end and the link.
 */
#ifndef WALRUS_RAFT_RAFT_TRANSPORT_H
#define WALRUS_RAFT_RAFT_TRANSPORT_H

#include <raft/uv.h>

#include "network/cluster/replica/peer.h"

struct stream;

struct raft_transport {
    struct raft_uv_transport uv;
    struct replica *replica;
    uv_loop_t *loop;
    /* For the loop's thread. */
    raft_uv_accept_cb accept;
    struct stream *dials;
    raft_uv_transport_close_cb closed;
    uv_idle_t closer;
    pthread_mutex_t mutex; /* guards the rest, and the results of dials */
    struct stream *accepted;
    bool closing;
};

void raft_transport_init(struct raft_transport *transport, struct replica *replica, uv_loop_t *loop);

/* After the loop and the listener have ended. Waits for the threads. */
void raft_transport_fini(struct raft_transport *transport);

/* Passes new streams to libraft. For the loop's thread. */
void raft_transport_deliver(struct raft_transport *transport);

/* Ends every stream. libraft dials its members again. For the loop's thread. */
void raft_transport_cut(struct raft_transport *transport);

/* Takes an accepted connection. Returns true if libraft reads the socket from now on, or false when it has ended. */
bool raft_transport_serve(struct raft_transport *transport, struct link *link, const struct greeting *greeting);

#endif
