/* scrub.h - the thread that reads all of a node's files from time to time, so that damage is healed before it adds up.
 */
#ifndef WALRUS_RAFT_SCRUB_H
#define WALRUS_RAFT_SCRUB_H

#include "network/cluster/replica/replica.h"

/* For pthread_create(). Ends when the shard stops. */
void *scrub_run(void *shard);

/* Asks for a whole pass at full speed. Returns the count of passes that the node has when that one has ended. */
uint64_t scrub_request(struct replica *replica);

#endif
