/*
 * applier.h - the thread that runs the state machine, so that the Raft loop never waits for the log's disk.
 *
 * It works through a queue in order, and heals the node's copy in between (heal.h).
 */
#ifndef WALRUS_REPLICA_APPLIER_H
#define WALRUS_REPLICA_APPLIER_H

#include "network/cluster/replica/replica.h"

/* Loads the stored image, and sets replica->applier. Call applier_stop() in any case. */
enum walrus_code applier_create(struct replica *replica, struct walrus_error *error);

/* After the Raft log is loaded, which says how new the state must be. */
enum walrus_code applier_start(struct applier *applier, struct walrus_error *error);

/* After replica_begin_stop(). Drops what is still queued. NULL is allowed. */
void applier_stop(struct applier *applier);

/* Queues a copy of a committed entry. */
void applier_apply(struct applier *applier, uint64_t index, const void *bytes, size_t size);

/* Queues the storing of an image. replica->stored_index reaches `index` when it is durable. */
void applier_save(struct applier *applier, uint64_t index);

/* The bytes of the entries that are queued or being applied. */
uint64_t applier_backlog_bytes(struct applier *applier);

#endif
