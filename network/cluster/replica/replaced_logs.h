/*
 * replaced_logs.h - keeps a log for the operator when its replica must copy everything again: because a majority has
 * outvoted it, or because it has lost its identity.
 *
 * The files move to the folder `.shard-N.replaced-K` of the data directory, where they are an ordinary log. K counts
 * from 1. Only the first and the newest folder stay. The functions are for the applier's thread.
 */
#ifndef WALRUS_REPLICA_REPLACED_LOGS_H
#define WALRUS_REPLICA_REPLACED_LOGS_H

#include "network/cluster/replica/replica.h"

/* The log must be closed, and the image removed. It also completes a move that a crash has interrupted. */
enum walrus_code replaced_logs_add(struct replica *replica, struct walrus_error *error);

/* For a disk that has no room for the new copy. Deletes the newest such folder, and returns false if there is none. */
bool replaced_logs_release(struct replica *replica);

#endif
