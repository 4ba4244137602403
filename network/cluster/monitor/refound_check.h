/* refound_check.h - refuses --recover while the Raft group can go on without this replica, or has a successor. */
#ifndef WALRUS_MONITOR_REFOUND_CHECK_H
#define WALRUS_MONITOR_REFOUND_CHECK_H

#include "network/cluster/replica/replica.h"

/* Asks each known member and seed once, and each member that they name. Only a silent node counts as lost. */
enum walrus_code refound_check(struct replica *replica, struct walrus_error *error);

/* Finds the seeds for the check of a shard in the same way. The directory may be behind, and needs no leader. */
void refound_find_nodes(struct replica *directory, struct roster *nodes);

#endif
