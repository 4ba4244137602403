/*
 * upkeep.h - the changes that nobody asks for. The leader turns retention, leases and silent nodes into commands. Every
 * node finds out when it has a majority again.
 */
#ifndef WALRUS_REPLICA_UPKEEP_H
#define WALRUS_REPLICA_UPKEEP_H

/* The body of a thread, whose argument is the replica. It returns when the replica and its outbox stop. */
void *upkeep_run(void *shard);

#endif
