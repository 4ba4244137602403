/*
 * backup_switch.h - gives the folders of a sharded cluster's backup the state that `backup.json` has committed.
 *
 * Every step can be repeated. So if a backup is interrupted here, the next backup or restore finishes it.
 */
#ifndef WALRUS_TOOLS_BACKUP_SWITCH_H
#define WALRUS_TOOLS_BACKUP_SWITCH_H

#include <walrus/walrus_backup.h>

#include "tools/server/backup_index.h"

/*
 * Completes and labels each folder, and then marks the index as finished. It skips the folders that this machine lacks,
 * and leaves the index unfinished in that case. The caller holds the backup's lock.
 *
 * `backup` is as for walrus_backup_complete(), but names the whole backup. Several threads call its progress function.
 * `verified_entries` may be NULL. WALRUS_E_NOT_FOUND if a folder lacks the committed state.
 */
enum walrus_code backup_switch(const struct walrus_backup *backup, const struct backup_index *index,
                               uint64_t *verified_entries, struct walrus_error *error);

#endif
