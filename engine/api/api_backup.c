/* api_backup.c - staging a point in a directory, and restoring one. */
#include "api/api_backup.h"

#include <walrus/walrus_replica.h>

#include "base/error.h"
#include "store/backup/merge.h"
#include "store/backup/transfer.h"
#include "store/files/rollback.h"

enum walrus_code backup_open_directory(const char *directory, struct io **io, struct walrus_error *error)
{
    unsigned mode = 0;
    int rc = io_fd_open(directory, NULL, true, false, io);
    if (rc < 0)
        return error_system(error, rc, "open '%s'", directory);
    if (io_fd_keep_others_out(*io, true, &mode) == -EPERM)
        return error_set(error, WALRUS_E_PERMISSION, EPERM,
                         "every user may write to '%s' (mode %04o); use a directory of its own", directory, mode);
    return WALRUS_OK;
}

enum walrus_code backup_lock_directory(const char *directory, struct io **io, struct walrus_error *error)
{
    char holder[128] = "";
    enum walrus_code code = backup_open_directory(directory, io, error);
    if (code != WALRUS_OK)
        return code;
    int rc = (*io)->ops->lock(*io, BACKUP_LOCK_WAIT_MS, holder, sizeof(holder));
    if (rc < 0 && holder[0])
        return error_set(error, WALRUS_E_BUSY, 0, "'%s' is held by %s", directory, holder);
    return rc < 0 ? error_system(error, rc, "lock '%s'", directory) : WALRUS_OK;
}

static void close_directory(struct io *io)
{
    if (io)
        io->ops->destroy(io);
}

enum walrus_code backup_check_copy(const struct walrus_copy *copy, struct walrus_error *error)
{
    if (copy && copy->destination && copy->source.read && copy->source.checksum)
        return WALRUS_OK;
    return error_set(error, WALRUS_E_INVALID, 0, "a copy needs a source and a destination");
}

enum walrus_code walrus_point_stage(const struct walrus_copy *copy, struct walrus_slice present,
                                    struct walrus_error *error)
{
    struct manifest wanted = {0}, had = {0};
    struct io *io = NULL;
    enum walrus_code code = backup_check_copy(copy, error);
    if (code == WALRUS_OK)
        code = rollback_decode(copy->manifest, &wanted, error);
    if (code == WALRUS_OK && present.length > 0)
        code = rollback_decode(present, &had, error);
    if (code == WALRUS_OK)
        code = backup_open_directory(copy->destination, &io, error);
    if (code == WALRUS_OK)
        code = transfer_point(io, copy, &wanted, &had, false, error);
    close_directory(io);
    manifest_free(&had);
    manifest_free(&wanted);
    return code;
}

enum walrus_code walrus_point_merge(const struct walrus_merge *merge, void **manifest, size_t *size,
                                    struct walrus_error *error)
{
    struct io *io = NULL;
    if (!merge || !merge->copy.destination || !manifest || !size ||
        (merge->copy.manifest.length > 0 && !merge->copy.source.read))
        return error_set(error, WALRUS_E_INVALID, 0,
                         "a merge needs a destination, a source and a place for the result");
    enum walrus_code code = backup_open_directory(merge->copy.destination, &io, error);
    if (code == WALRUS_OK)
        code = merge_point(io, merge, manifest, size, error);
    close_directory(io);
    return code;
}

enum walrus_code walrus_point_restore(const char *directory, struct walrus_slice manifest, struct walrus_error *error)
{
    return walrus_replica_restore(directory, manifest, NULL, NULL, error);
}

enum walrus_code walrus_replica_restore(const char *directory, struct walrus_slice manifest,
                                        uint64_t (*take)(void *context, uint64_t bytes), void *context,
                                        struct walrus_error *error)
{
    struct manifest decoded = {0};
    struct io *io = NULL;
    if (!directory)
        return error_set(error, WALRUS_E_INVALID, 0, "the directory is NULL");
    enum walrus_code code = rollback_decode(manifest, &decoded, error);
    manifest_free(&decoded);
    if (code == WALRUS_OK)
        code = backup_lock_directory(directory, &io, error);
    if (code == WALRUS_OK)
        code = rollback_run(io, manifest, (struct rollback_heir){.take = take, .context = context}, error);
    close_directory(io);
    return code;
}

enum walrus_code walrus_backup_discard(const char *destination, struct walrus_error *error)
{
    struct io *io = NULL;
    if (!destination)
        return error_set(error, WALRUS_E_INVALID, 0, "the destination is NULL");
    enum walrus_code code = backup_lock_directory(destination, &io, error);
    if (code == WALRUS_OK)
        code = rollback_finish(io, error);
    int rc = code == WALRUS_OK ? rollback_remove_incoming(io, 0) : 0;
    close_directory(io);
    return rc < 0 ? error_system(error, rc, "discard the prepared state") : code;
}
