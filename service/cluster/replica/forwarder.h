/* forwarder.h - sends a follower's chunks to the leader. */
#ifndef WALRUS_REPLICA_FORWARDER_H
#define WALRUS_REPLICA_FORWARDER_H

/* The body of a thread, whose argument is the shard. It returns when the shard stops. */
void *forwarder_run(void *shard);

#endif
