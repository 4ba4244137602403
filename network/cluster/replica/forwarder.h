/* forwarder.h - sends a follower's chunks to the leader. */
#ifndef WALRUS_REPLICA_FORWARDER_H
#define WALRUS_REPLICA_FORWARDER_H

/* The body of a thread, whose argument is the replica. It returns when the replica stops. */
void *forwarder_run(void *shard);

#endif
