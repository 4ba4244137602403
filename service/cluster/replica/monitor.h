/*
 * monitor.h - watches the other nodes and this one. It never waits for a majority.
 *
 * One thread for each peer asks for its status at every heartbeat, and leaves the report in the replica. Another keeps
 * the roster and the identity file up to date, and judges this node's digests, clock and disk by those reports.
 */
#ifndef WALRUS_REPLICA_MONITOR_H
#define WALRUS_REPLICA_MONITOR_H

#include "service/cluster/replica/replica.h"

struct monitor;

enum walrus_code monitor_start(struct replica *replica, struct monitor **monitor, struct walrus_error *error);

/* After replica_begin_stop(). NULL is allowed. */
void monitor_stop(struct monitor *monitor);

/* Takes another node's status. Only a leader's committed roster shows that this node has no place any more. */
void monitor_check_membership(struct replica *replica, const struct report *report, const struct roster *roster);

#endif
