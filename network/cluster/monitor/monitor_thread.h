/*
 * monitor_thread.h - drives the monitor (monitor.h) with one thread for all peers.
 *
 * The thread never waits for one peer. It sends a probe on an open connection, and polls for the answer. A probe that
 * must connect first gets a thread of its own, which exits with the answer.
 */
#ifndef WALRUS_MONITOR_MONITOR_THREAD_H
#define WALRUS_MONITOR_MONITOR_THREAD_H

#include "network/cluster/replica/replica.h"

struct monitor_thread;

enum walrus_code monitor_start(struct replica *replica, struct monitor_thread **thread, struct walrus_error *error);

/* After replica_begin_stop(). NULL is allowed. */
void monitor_stop(struct monitor_thread *thread);

#endif
