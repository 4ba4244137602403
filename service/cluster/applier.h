/*
 * applier.h - the thread that runs the state machine, so that the Raft loop never waits for the log's disk.
 *
 * It works through a queue in order. After a failure it stops the shard and does nothing more.
 */
#ifndef WALRUS_CLUSTER_APPLIER_H
#define WALRUS_CLUSTER_APPLIER_H

#include "service/cluster/shard.h"

struct applier;

enum walrus_code applier_start(struct shard *shard, struct applier **applier, struct walrus_error *error);

/* Drops what is still queued. NULL is allowed. */
void applier_stop(struct applier *applier);

/* Queues a copy of a committed entry. */
void applier_apply(struct applier *applier, uint64_t index, const void *bytes, size_t size);

/* Queues the storing of an image. shard->stored_index reaches `index` when it is durable. */
void applier_save(struct applier *applier, uint64_t index);

/*
 * Replaces the state by a staged image, unless the state has passed it meanwhile, and waits until that is done. Takes
 * the reference over.
 */
void applier_install(struct applier *applier, struct image *image);

/* The bytes of the entries that are queued or being applied. */
uint64_t applier_backlog_bytes(struct applier *applier);

#endif
