/*
 * upkeep.h - the changes that nobody asks for. The leader turns retention, leases and silent nodes into commands. Every
 * node finds out when it has a majority again.
 */
#ifndef WALRUS_REPLICA_UPKEEP_H
#define WALRUS_REPLICA_UPKEEP_H

#include <walrus/walrus.h>

struct replica;

/* The body of a thread, whose argument is the replica. It returns when the replica and its outbox stop. */
void *upkeep_run(void *shard);

/* Whether retention should run again, if it last did at this monotonic time. */
bool upkeep_is_retention_due(const struct replica *replica, uint64_t last_ms);

/* Whether cursors decide what the topic keeps, and its info. True, with zeros, if the topic cannot be read. */
bool upkeep_keeps_until_consumed(struct walrus_log *log, const char *name, struct walrus_topic_info *info);

/* Returns how far the partition may be trimmed, at most to `sequence`. 0: not at all. It must not wait. */
typedef uint64_t upkeep_trim_filter(const char *partition, uint64_t sequence, void *context);

/* Sends the trims that the thread leaves out: those of consumed entries in partitions that spread over shards. */
void upkeep_trim_partitions(struct replica *replica, upkeep_trim_filter *filter, void *context);

#endif
