/* partition_guard.h - keeps calls on a single name from breaking a partitioned topic. */
#ifndef WALRUS_SERVICE_PARTITION_GUARD_H
#define WALRUS_SERVICE_PARTITION_GUARD_H

#include <sys/stat.h>

#include "service/core/service.h"

/*
 * The mode of a topic's directory has this bit while a restore fills it. The bit means nothing else on a directory,
 * every version stores it, and it is set in the same step that creates the directory.
 */
#define PARTITIONS_RESTORING ((uint32_t)S_ISUID)

/*
 * Counts only beside PARTITIONS_RESTORING: the restore has given the directory the time that its partitions have on
 * record. The sticky bit forbids nothing there, because only the owner may write.
 */
#define PARTITIONS_DATED ((uint32_t)S_ISVTX)

/* Fails for a partition. It goes only with its topic, whose removal submits the mutations itself. */
enum walrus_code partition_guard_removal(struct service *service, const char *name, struct walrus_error *error);

/*
 * A producer calls this before it creates a missing topic. The result is WALRUS_E_DELETED for a partition that undo may
 * keep, because an empty one in its place would hide its entries and stop its restore.
 */
enum walrus_code partition_guard_creation(struct service *service, const char *name, struct walrus_error *error);

#endif
