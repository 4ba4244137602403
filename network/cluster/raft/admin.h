/* admin.h - changes of a cluster's members and of its leader. */
#ifndef WALRUS_RAFT_ADMIN_H
#define WALRUS_RAFT_ADMIN_H

#include "network/cluster/replica/peer.h"

/* Offers their requests on the shard's service. */
enum walrus_code admin_offer(struct replica *replica, struct walrus_error *error);

/* Executes CALL_JOIN, CALL_REMOVE, CALL_TRANSFER or CALL_MOVE, or appends the leader's address to `reply`. */
enum walrus_code admin_change(struct replica *replica, const struct greeting *caller, const struct peer_call *call,
                              struct buffer *reply, struct walrus_error *error);

#endif
