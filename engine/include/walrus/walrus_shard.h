/*
 * walrus_shard.h - a replica whose groups also consume from other logs.
 *
 * A new group holds back all topics until its first use. With shards, that use can happen in another log.
 */
#ifndef WALRUS_SHARD_H
#define WALRUS_SHARD_H

#include <walrus/walrus.h>

/* This header is not installed; see walrus_daemon.h. */
#pragma GCC visibility push(hidden)

/* Whether the group with this id exists and holds back all topics, because it has never had a cursor. */
bool walrus_group_is_unused(struct walrus_log *log, uint64_t group_id);

/*
 * Tells a replica that the group has been used in another log. That changes only what walrus_expiry_list() reports, so
 * the replicas need not agree on it. The replica may forget it when it closes.
 */
void walrus_replica_note_group_used(struct walrus_log *log, uint64_t group_id);

#pragma GCC visibility pop

#endif
