/*
 * backup_shards.h - the backup of a sharded cluster.
 *
 * Each shard is copied by a thread of its own, which only prepares the new state. Writing `backup.json` then commits
 * all of them, and backup_switch.h does the rest. So an interruption leaves either the previous backup or the new one.
 */
#ifndef WALRUS_TOOLS_BACKUP_SHARDS_H
#define WALRUS_TOOLS_BACKUP_SHARDS_H

#include "service/core/backup.h"
#include "tools/cli/cli.h"

/* As service_backup(). The progress and the report are sums over the shards. */
enum walrus_code backup_shards(const struct cli *cli, struct service *log, const struct service_backup *request,
                               struct walrus_error *error);

#endif
