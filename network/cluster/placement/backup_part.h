/*
 * backup_part.h - says which backup, cluster and shard a folder of a backup belongs to.
 *
 * The labels are two hidden files beside the log, so they follow a copy by hand. Version 0.2.2 writes only the backup's
 * id. A log without any label is judged by its contents.
 */
#ifndef WALRUS_PLACEMENT_BACKUP_PART_H
#define WALRUS_PLACEMENT_BACKUP_PART_H

#include "service/core/service.h"

/* The backup's id, as 16 hexadecimal digits. */
#define PART_ID_FILE ".backup-id"
/* One line in PART_LABEL_FORMAT: the backup's id again, the cluster's id, the shard and `last_group`. */
#define PART_LABEL_FILE ".backup-part"
#define PART_LABEL_FORMAT "%016" PRIx64 " %016" PRIx64 " %" PRIu64 " %" PRIu64 "\n"

struct backup_part {
    uint64_t backup_id;  /* 0: unknown */
    uint64_t cluster_id; /* 0: unknown, and so is the shard */
    uint64_t shard;
    uint64_t last_group; /* the highest id of a group in the backup's directory; UINT64_MAX: unknown */
};

/* A missing file is no failure. */
enum walrus_code backup_part_read(const char *folder, struct backup_part *part, struct walrus_error *error);

/* Sets `cluster_id` and `last_group` from a backup of the directory. */
enum walrus_code backup_part_read_directory(const char *folder, struct backup_part *part, struct walrus_error *error);

/* Reads the labels. WALRUS_E_DAMAGED, with the reason, if they or the log show that the folder is of another shard. */
enum walrus_code backup_part_check(const char *folder, uint64_t shard, struct backup_part *part,
                                   struct walrus_error *error);

#endif
