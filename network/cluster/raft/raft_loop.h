/* raft_loop.h - the thread that runs libraft on a libuv loop, and publishes the shard's view. */
#ifndef WALRUS_RAFT_RAFT_LOOP_H
#define WALRUS_RAFT_RAFT_LOOP_H

#include "network/cluster/raft/raft_transport.h"

struct raft_loop;

/* Call raft_loop_join() and raft_loop_free() in any case. */
enum walrus_code raft_loop_create(struct replica *replica, struct raft_loop **loop, struct walrus_error *error);

/* After applier_create(). */
enum walrus_code raft_loop_start(struct raft_loop *loop, struct walrus_error *error);

struct raft_transport *raft_loop_transport(struct raft_loop *loop);

/* After replica_begin_stop(). Waits until libraft is closed. NULL is allowed. */
void raft_loop_join(struct raft_loop *loop);

/* After raft_loop_join(), when nobody uses the transport any more. NULL is allowed. */
void raft_loop_free(struct raft_loop *loop);

#endif
