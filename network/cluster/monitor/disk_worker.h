/*
 * disk_worker.h - a thread that does the monitor's work on the disk, so that the monitor goes on while the disk stalls.
 *
 * In each round it checks that the replica's files exist, measures the free space, keeps the ballast, and stores the
 * identity if that has changed. It also stores what the monitor has learned of a recovery.
 */
#ifndef WALRUS_MONITOR_DISK_WORKER_H
#define WALRUS_MONITOR_DISK_WORKER_H

#include "network/cluster/monitor/monitor.h"

struct disk_worker;

enum walrus_code disk_worker_start(struct replica *replica, struct disk_worker **worker, struct walrus_error *error);

/* Takes the actions that need the disk, and returns at once. Rounds that are asked for during another one merge. */
void disk_worker_take(struct disk_worker *worker, const struct monitor_actions *actions);

/* True until the generation of the last `follows` or `gives_up` is stored. */
bool disk_worker_owes_generation(struct disk_worker *worker);

/* Finishes the work that it has taken, and stores the identity a last time. NULL is allowed. */
void disk_worker_stop(struct disk_worker *worker);

#endif
