/* peer_server.h - serves the connections of other nodes. */
#ifndef WALRUS_CLUSTER_PEER_SERVER_H
#define WALRUS_CLUSTER_PEER_SERVER_H

#include "service/cluster/raft_transport.h"
#include "service/net/listener.h"

/* End it with listener_stop(), before the transport is freed. */
enum walrus_code peer_server_start(struct raft_transport *transport, struct listener **listener,
                                   struct walrus_error *error);

#endif
