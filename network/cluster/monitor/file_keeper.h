/*
 * file_keeper.h - a thread that does the monitor's work on the disk, so that the monitor goes on while the disk stalls.
 *
 * In each round it checks that the replica's files exist, measures the free space, keeps the ballast, and stores the
 * identity if that has changed. It also stores what the monitor has learned of a recovery.
 */
#ifndef WALRUS_MONITOR_FILE_KEEPER_H
#define WALRUS_MONITOR_FILE_KEEPER_H

#include "network/cluster/monitor/monitor.h"

struct file_keeper;

enum walrus_code file_keeper_start(struct replica *replica, struct file_keeper **keeper, struct walrus_error *error);

/* Takes the actions that need the disk, and returns at once. Rounds that are asked for during another one merge. */
void file_keeper_take(struct file_keeper *keeper, const struct monitor_actions *actions);

/* True until the generation of the last `follows` or `gives_up` is stored. */
bool file_keeper_owes_generation(struct file_keeper *keeper);

/* Finishes the work that it has taken, and stores the identity a last time. NULL is allowed. */
void file_keeper_stop(struct file_keeper *keeper);

#endif
