/* enroll.h - gives a node its identity at a start: it founds a cluster, joins one, or resumes. */
#ifndef WALRUS_RAFT_ENROLL_H
#define WALRUS_RAFT_ENROLL_H

#include "network/cluster/replica/replica.h"

/* Reads the identity, checks it against the settings, and chooses the origin of this run. */
enum walrus_code enroll_identify(struct replica *replica, struct origin *origin, struct walrus_error *error);

/* With the peer server running: finds or founds the node's cluster, and stores the identity. */
enum walrus_code enroll_settle(struct replica *replica, struct walrus_error *error);

/* After Raft has made this node the only member: gives the cluster a new id, which shuts the old members out. */
enum walrus_code enroll_refound(struct replica *replica, struct walrus_error *error);

/* With Raft running, asks to become a member, unless the node has been one before. */
enum walrus_code enroll_join(struct replica *replica, struct walrus_error *error);

#endif
