/* api_backup.c - copying a point to a directory, and restoring one. */
#include <walrus/walrus_backup.h>
#include <walrus/walrus_replica.h>

#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "store/backup/transfer.h"
#include "store/files/rollback.h"
#include "store/log/log.h"

#define LOCK_WAIT_MS 1000U

static enum walrus_code open_directory(const char *directory, struct io **io, struct walrus_error *error)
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

static void close_directory(struct io *io)
{
    if (io)
        io->ops->destroy(io);
}

static enum walrus_code check_copy(const struct walrus_copy *copy, struct walrus_error *error)
{
    if (copy && copy->destination && copy->source.read && copy->source.checksum)
        return WALRUS_OK;
    return error_set(error, WALRUS_E_INVALID, 0, "a copy needs a source and a destination");
}

static enum walrus_code refuse_replica(struct io *io, const char *directory, struct walrus_error *error)
{
    struct io_file *file = NULL;
    if (!io || io->ops->open(io, "replica", IO_READ_ONLY, &file) != 0)
        return WALRUS_OK;
    file->ops->close(file);
    return error_set(error, WALRUS_E_EXISTS, 0, "'%s' belongs to a cluster node; copy to a new directory", directory);
}

/* The manifest of the log in a directory, in memory from malloc(). It stays empty if there is no log. */
static enum walrus_code describe(const char *directory, struct walrus_slice *manifest, struct walrus_error *error)
{
    struct walrus_options options;
    struct walrus_log *log = NULL;
    struct walrus_point *point = NULL;
    walrus_options_defaults(&options);
    options.data_dir = directory;
    options.create = false;
    /* A replica frees nothing by itself. */
    struct walrus_error own;
    enum walrus_code code = walrus_open_replica(&options, &log, &own);
    if (code != WALRUS_OK)
        return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : error_pass(error, code, &own);
    code = walrus_point_create(log, &point, error);
    if (code == WALRUS_OK) {
        struct walrus_slice held = walrus_point_manifest(point);
        void *bytes = malloc(held.length);
        if (bytes)
            *manifest = (struct walrus_slice){memcpy(bytes, held.data, held.length), held.length};
        else
            code = error_system(error, -ENOMEM, "read the log in '%s'", directory);
    }
    walrus_point_release(point);
    enum walrus_code closed = walrus_close(log, code == WALRUS_OK ? error : NULL);
    return code != WALRUS_OK ? code : closed;
}

/* The copy replaces the destination, so that must be an earlier state of the same log. */
static enum walrus_code check_earlier(const struct manifest *present, const struct manifest *wanted,
                                      const char *directory, struct walrus_error *error)
{
    if (present->log_id != wanted->log_id)
        return error_set(error, WALRUS_E_EXISTS, 0, "'%s' holds another log; copy to a new directory", directory);
    for (size_t i = 0; i < present->topic_count; i++) {
        const struct manifest_topic *old = &present->topics[i], *now = manifest_find_topic(wanted, old->id);
        if (now ? now->next_sequence < old->next_sequence : old->id >= wanted->next_id)
            return error_set(error, WALRUS_E_EXISTS, 0,
                             "'%s' has entries or topics that the source lacks; copy to a new directory", directory);
    }
    return WALRUS_OK;
}

/* A copy that was put to use has entries of its own, however far the source has come since. */
static enum walrus_code check_unused(struct io *io, const struct manifest *present, const char *directory,
                                     struct walrus_error *error)
{
    struct manifest given;
    uint8_t *bytes = NULL;
    uint64_t size = 0;
    int rc = rollback_read_file(io, ROLLBACK_DONE_NAME, &bytes, &size);
    if (rc < 0)
        return rc == -ENOENT ? WALRUS_OK : error_system(error, rc, "read %s", ROLLBACK_DONE_NAME);
    enum walrus_code code = rollback_decode((struct walrus_slice){bytes, size}, &given, error);
    if (code == WALRUS_OK)
        code = check_earlier(present, &given, directory, error);
    manifest_free(&given);
    free(bytes);
    return code;
}

static enum walrus_code replace(struct io *io, const struct walrus_copy *copy, const struct manifest *wanted,
                                struct walrus_slice earlier, struct walrus_error *error)
{
    struct manifest present = {0};
    enum walrus_code code = earlier.data ? rollback_decode(earlier, &present, error) : WALRUS_OK;
    if (code == WALRUS_OK && earlier.data)
        code = check_earlier(&present, wanted, copy->destination, error);
    if (code == WALRUS_OK && earlier.data)
        code = check_unused(io, &present, copy->destination, error);
    if (code == WALRUS_OK)
        code = log_lock(io, true, LOCK_WAIT_MS, error);
    /* Until the next decision, an open takes back whatever the transfer has written in place. */
    if (code == WALRUS_OK && earlier.data)
        code = rollback_decide(io, earlier, error);
    if (code == WALRUS_OK) {
        code = transfer_point(io, copy, wanted, &present, true, error);
        if (code != WALRUS_OK)
            (void)rollback_finish(io, NULL);
        /* A decision that failed may be visible but not durable, so nothing may act on it now. */
        else if ((code = rollback_decide(io, copy->manifest, error)) == WALRUS_OK)
            code = rollback_finish(io, error);
    }
    manifest_free(&present);
    return code;
}

enum walrus_code walrus_point_copy(const struct walrus_copy *copy, struct walrus_error *error)
{
    struct manifest wanted = {0};
    struct walrus_slice earlier = {0};
    struct io *io = NULL;
    enum walrus_code code = check_copy(copy, error);
    if (code == WALRUS_OK)
        code = rollback_decode(copy->manifest, &wanted, error);
    if (code == WALRUS_OK)
        code = open_directory(copy->destination, &io, error);
    if (code == WALRUS_OK)
        code = refuse_replica(io, copy->destination, error);
    if (code == WALRUS_OK)
        code = describe(copy->destination, &earlier, error);
    if (code == WALRUS_OK)
        code = replace(io, copy, &wanted, earlier, error);
    close_directory(io);
    free((void *)earlier.data);
    manifest_free(&wanted);
    return code;
}

enum walrus_code walrus_point_stage(const struct walrus_copy *copy, struct walrus_slice present,
                                    struct walrus_error *error)
{
    struct manifest wanted = {0}, had = {0};
    struct io *io = NULL;
    enum walrus_code code = check_copy(copy, error);
    if (code == WALRUS_OK)
        code = rollback_decode(copy->manifest, &wanted, error);
    if (code == WALRUS_OK && present.length > 0)
        code = rollback_decode(present, &had, error);
    if (code == WALRUS_OK)
        code = open_directory(copy->destination, &io, error);
    if (code == WALRUS_OK)
        code = transfer_point(io, copy, &wanted, &had, false, error);
    close_directory(io);
    manifest_free(&had);
    manifest_free(&wanted);
    return code;
}

enum walrus_code walrus_point_restore(const char *directory, struct walrus_slice manifest, struct walrus_error *error)
{
    struct manifest decoded = {0};
    struct io *io = NULL;
    char holder[128] = "";
    if (!directory)
        return error_set(error, WALRUS_E_INVALID, 0, "the directory is NULL");
    enum walrus_code code = rollback_decode(manifest, &decoded, error);
    manifest_free(&decoded);
    if (code == WALRUS_OK)
        code = open_directory(directory, &io, error);
    /* Not log_lock(): it would first finish an older rollback, which removes the files staged for this one. */
    int rc = code == WALRUS_OK ? io->ops->lock(io, LOCK_WAIT_MS, holder, sizeof(holder)) : 0;
    if (rc < 0)
        code = holder[0] ? error_set(error, WALRUS_E_BUSY, 0, "'%s' is held by %s", directory, holder)
                         : error_system(error, rc, "lock '%s'", directory);
    if (code == WALRUS_OK)
        code = rollback_decide(io, manifest, error);
    if (code == WALRUS_OK)
        code = rollback_finish(io, error);
    close_directory(io);
    return code;
}
