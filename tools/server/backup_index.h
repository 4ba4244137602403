/*
 * backup_index.h - the files of a sharded cluster's backup.
 *
 * Each folder `shard-N` is an ordinary backup. The file `backup.json` lists them and names the backup with a random id,
 * and each folder has the labels of backup_part.h.
 */
#ifndef WALRUS_TOOLS_BACKUP_INDEX_H
#define WALRUS_TOOLS_BACKUP_INDEX_H

#include <limits.h>

#include <jansson.h>

#include "network/cluster/placement/backup_part.h"
#include "network/remote/router/directory_calls.h"

#define BACKUP_INDEX_NAME "backup.json"
#define BACKUP_ID_BYTES 17

struct backup_index {
    char id[BACKUP_ID_BYTES];
    bool is_finished; /* false while the folders change from one backup to the next */
    bool has_shard[SHARDS_MAX + 1];
    /* Until it is finished: the point that each folder has prepared. Versions before 0.2.5 leave zeros. */
    uint64_t point_ids[SHARDS_MAX + 1];
    json_t *revoked; /* an array of names, which the owner of the struct frees */
};

/* WALRUS_E_NOT_FOUND if the backup has no index. */
enum walrus_code backup_index_read(const char *backup, struct backup_index *index, struct walrus_error *error);
enum walrus_code backup_index_write(const char *backup, const struct backup_index *index, struct walrus_error *error);

enum walrus_code backup_shard_folder(const char *backup, uint64_t shard, char folder[PATH_MAX],
                                     struct walrus_error *error);

uint64_t backup_index_id(const struct backup_index *index);

/* Writes the labels that backup_part_read() reads. */
enum walrus_code backup_stamp(const char *folder, const struct backup_part *part, struct walrus_error *error);

/* Replaces a small file, atomically and durably. */
enum walrus_code backup_write_file(const char *folder, const char *name, const char *text, struct walrus_error *error);

enum walrus_code backup_sync_folder(const char *folder, struct walrus_error *error);

/* Fails with `errno`, as "cannot ACTION 'PATH'". */
enum walrus_code backup_fail_system(struct walrus_error *error, const char *action, const char *path);

/*
 * Creates the folder if it is missing, and locks it until `*fd` is closed. WALRUS_E_NOT_EMPTY if it has a name that
 * matches none of the patterns, which end with NULL. WALRUS_E_BUSY if it is locked. `*fd` is -1 after a failure.
 */
enum walrus_code backup_claim_folder(const char *folder, const char *const *patterns, int *fd,
                                     struct walrus_error *error);

#endif
