/* peer_port.h - the node's one port for peers. A greeting names the shard whose replica gets the connection. */
#ifndef WALRUS_CALLS_PEER_PORT_H
#define WALRUS_CALLS_PEER_PORT_H

#include "network/cluster/calls/peer_server.h"

struct peer_port;

/* `config` must outlive the port. */
enum walrus_code peer_port_start(const struct cluster_config *config, const struct peer_guests *guests,
                                 struct peer_port **port, struct walrus_error *error);

/* After the last replica was removed. NULL is allowed. */
void peer_port_stop(struct peer_port *port);

void peer_port_add(struct peer_port *port, struct raft_transport *transport);

/* Ends the replica's connections, and waits for their threads to let go of it. It need not have been added. */
void peer_port_remove(struct peer_port *port, const struct replica *replica);

/* A use of a replica, by a connection or by a thread of this node. */
struct peer_visit {
    struct peer_visit *prev, *next;
    int fd; /* or -1 */
    struct raft_transport *transport;
};

/*
 * The node's replica of a shard, which may still be starting, or NULL. It is not closed before peer_port_return(),
 * which must follow in either case.
 */
struct replica *peer_port_borrow(struct peer_port *port, uint64_t shard_id, struct peer_visit *visit);
void peer_port_return(struct peer_port *port, struct peer_visit *visit);

#endif
