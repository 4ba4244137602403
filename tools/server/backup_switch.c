#include "tools/server/backup_switch.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "service/base/parallel.h"

struct folder {
    const struct walrus_backup *backup;
    uint64_t shard;
    uint64_t point_id;
    char path[PATH_MAX];
    struct walrus_backup_report report;
    enum walrus_code code;
    struct walrus_error error;
};

/* In the order of the shards. */
struct folders {
    struct folder items[SHARDS_MAX + 1];
    size_t count;
    bool has_all;
};

static enum walrus_code list_folders(const struct walrus_backup *backup, const struct backup_index *index,
                                     struct folders *folders, struct walrus_error *error)
{
    folders->has_all = true;
    for (uint64_t shard = 0; shard <= SHARDS_MAX; shard++) {
        if (!index->has_shard[shard])
            continue;
        if (index->point_ids[shard] == 0)
            return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, BACKUP_INDEX_NAME " does not name the new state");
        struct folder *folder = &folders->items[folders->count];
        *folder = (struct folder){.backup = backup, .shard = shard, .point_id = index->point_ids[shard]};
        enum walrus_code code = backup_shard_folder(backup->copy.destination, shard, folder->path, error);
        if (code != WALRUS_OK)
            return code;
        if (access(folder->path, F_OK) == 0)
            folders->count++;
        else
            folders->has_all = false;
    }
    return WALRUS_OK;
}

static void complete_folder(void *item)
{
    struct folder *folder = item;
    struct walrus_backup backup = *folder->backup;
    backup.copy.destination = folder->path;
    folder->code = walrus_backup_complete(&backup, folder->point_id, &folder->report, &folder->error);
}

static enum walrus_code complete_folders(struct folders *folders, uint64_t *verified_entries,
                                         struct walrus_error *error)
{
    parallel_run(&(struct parallel_calls){.items = folders->items,
                                          .item_bytes = sizeof *folders->items,
                                          .count = folders->count,
                                          .call = complete_folder});
    for (const struct folder *folder = folders->items; folder < folders->items + folders->count; folder++) {
        if (folder->code != WALRUS_OK)
            return service_fail(error, folder->code, folder->error.system_errno, "shard %" PRIu64 ": %s", folder->shard,
                                folder->error.message);
        if (verified_entries != NULL)
            *verified_entries += folder->report.verified_entries;
    }
    return WALRUS_OK;
}

/* Without the directory's folder, the labels get only the backup's id. */
static enum walrus_code label_folders(const struct folders *folders, uint64_t backup_id, struct walrus_error *error)
{
    struct backup_part part = {.backup_id = backup_id};
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < folders->count; i++) {
        part.shard = folders->items[i].shard;
        if (part.shard == DIRECTORY_SHARD)
            code = backup_part_read_directory(folders->items[i].path, &part, error);
        if (code == WALRUS_OK)
            code = backup_stamp(folders->items[i].path, &part, error);
    }
    return code;
}

enum walrus_code backup_switch(const struct walrus_backup *backup, const struct backup_index *index,
                               uint64_t *verified_entries, struct walrus_error *error)
{
    struct folders *folders = calloc(1, sizeof *folders);
    struct backup_index finished = *index;
    if (folders == NULL)
        return service_fail_memory(error, "finish a backup");
    finished.is_finished = true;
    /* The process that committed may have died before the index was durable. */
    enum walrus_code code = backup_sync_folder(backup->copy.destination, error);
    if (code == WALRUS_OK)
        code = list_folders(backup, index, folders, error);
    if (code == WALRUS_OK)
        code = complete_folders(folders, verified_entries, error);
    if (code == WALRUS_OK)
        code = label_folders(folders, backup_index_id(index), error);
    if (code == WALRUS_OK && folders->has_all)
        code = backup_index_write(backup->copy.destination, &finished, error);
    free(folders);
    return code;
}
