/* peer_server.h - serves the connection of a peer to one of this node's replicas. */
#ifndef WALRUS_CALLS_PEER_SERVER_H
#define WALRUS_CALLS_PEER_SERVER_H

#include "network/cluster/raft/raft_transport.h"

/* What peers may ask of the node as a whole. Each may be NULL. */
struct peer_guests {
    void (*serve_client)(void *context, struct link *link); /* PURPOSE_CLIENT */
    enum walrus_code (*answer)(void *context, const uint64_t arguments[4], struct buffer *reply,
                               struct walrus_error *error); /* CALL_NODE */
    enum walrus_code (*recover)(void *context, const struct peer_call *call, struct buffer *reply,
                                struct walrus_error *error); /* CALL_RECOVERY */
    bool (*is_sharded)(void *context);
    void *context;
};

/* Decides whether the replica admits a peer. */
enum walrus_code peer_server_check(struct replica *replica, const struct greeting *greeting,
                                   struct walrus_error *error);

/* After the greeting. Returns true if libraft reads the socket from now on, or false when the connection has ended. */
bool peer_server_serve(struct raft_transport *transport, const struct peer_guests *guests, struct link *link,
                       const struct greeting *greeting);

#endif
