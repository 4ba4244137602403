/* api_log.c - opening, closing and describing a log. */
#include <walrus/walrus.h>
#include <walrus/walrus_inspect.h>
#include <walrus/walrus_repair.h>
#include <walrus/walrus_replica.h>

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "api/api_check.h"
#include "api/api_consume.h"
#include "base/error.h"
#include "format/block_header.h"
#include "format/name.h"
#include "io/io.h"
#include "io/io_overlay.h"
#include "store/files/file_names.h"
#include "store/files/rollback.h"
#include "store/check/inspect.h"
#include "store/consume/overdue.h"
#include "store/log/log.h"
#include "store/check/repair.h"

static enum walrus_code check_place(const char *data_dir, const char *key, struct walrus_error *error)
{
    if (!data_dir || data_dir[0] == '\0')
        return error_set(error, WALRUS_E_INVALID, 0, "the data directory is empty or NULL");
    enum name_verdict verdict = key ? name_check_component(key, strlen(key)) : NAME_OK;
    if (verdict == NAME_TOO_LONG)
        return error_set(error, WALRUS_E_NAME_TOO_LONG, 0,
                         "instance key '%.40s...' is too long (the limit is 255 bytes)", key);
    if (verdict != NAME_OK)
        return error_set(error, WALRUS_E_INVALID, 0,
                         "instance key '%s' is not a valid name: it must not be empty, start with '.' or '@', or "
                         "contain '/' or control characters",
                         key);
    if (key && file_name_is_of_log(key))
        return error_set(error, WALRUS_E_INVALID, 0,
                         "instance key '%s' is reserved for a file of the log; choose another key", key);
    return WALRUS_OK;
}

enum walrus_code api_check_options(const struct walrus_options *options, struct walrus_error *error)
{
    enum walrus_code code = check_place(options->data_dir, options->instance_key, error);
    if (code == WALRUS_OK)
        code = api_check_sync(&options->sync, false, error);
    if (code == WALRUS_OK)
        code = api_check_retention(&options->retention, true, error);
    if (code == WALRUS_OK)
        code = api_check_consistency(&options->consistency, error);
    if (code != WALRUS_OK)
        return code;
    if (options->backend > WALRUS_BACKEND_MMAP)
        return error_set(error, WALRUS_E_INVALID, 0,
                         "invalid backend (expected WALRUS_BACKEND_FD or WALRUS_BACKEND_MMAP)");
    if (options->access > WALRUS_READ_UNTIL_CHANGED)
        return error_set(error, WALRUS_E_INVALID, 0, "invalid access mode (see enum walrus_access)");
    if (options->batch_entries_max == 0)
        return error_set(error, WALRUS_E_INVALID, 0, "batch_entries_max must be at least 1");
    if (options->segment_bytes < 65536 || options->segment_bytes > (uint64_t)1 << 40)
        return error_set(error, WALRUS_E_INVALID, 0, "segment_bytes must be from 64 KiB to 1 TiB");
    uint32_t block = options->block_bytes_max;
    if (block < BLOCK_ALIGNMENT || block > 1u << 30 || (block & (block - 1)) != 0)
        return error_set(error, WALRUS_E_INVALID, 0, "block_bytes_max must be a power of two from 4 KiB to 1 GiB");
    if (options->journal_bytes > (uint64_t)1 << 30)
        return error_set(error, WALRUS_E_INVALID, 0, "journal_bytes must be at most 1 GiB");
    return WALRUS_OK;
}

static enum walrus_code open_failed(int rc, bool create, struct walrus_error *error)
{
    if (rc == -ENOENT)
        return error_set(error, WALRUS_E_NOT_FOUND, ENOENT, "%s",
                         create ? "its parent directory does not exist; create that first" : "no such directory");
    return error_system(error, rc, "open directory");
}

static bool is_of_cluster(const char *data_dir, const char *key)
{
    char path[PATH_MAX];
    struct stat status;
    snprintf(path, sizeof(path), "%s/%s/" REPLICA_NAME, data_dir, key ? key : ".");
    return stat(path, &status) == 0 && S_ISREG(status.st_mode);
}

static enum walrus_code prefix_log(const char *what, const char *data_dir, const char *key, enum walrus_code code,
                                   struct walrus_error *error)
{
    if (code == WALRUS_E_READ_ONLY && is_of_cluster(data_dir, key))
        error_set(error, code, EROFS, "this log is a replica of a cluster node; change it through a running node");
    else if (code == WALRUS_E_READ_ONLY) /* a snapshot, most often */
        error_set(
            error, code, EROFS,
            "its file system is read-only, but this operation writes; use a copy of the log, or an overlay mount");
    return error_prefix(error, code, "%s log '%s%s%s'", what, data_dir ? data_dir : "", key ? "/" : "", key ? key : "");
}

/* A log in a directory that everybody may write to is everybody's to delete. */
static enum walrus_code keep_others_out(struct io *io, const char *data_dir, const char *key, bool make,
                                        struct walrus_error *error)
{
    unsigned mode = 0;
    int rc = io_fd_keep_others_out(io, make, &mode);
    if (rc != -EPERM)
        return rc < 0 ? error_system(error, rc, "check the directory's permissions") : WALRUS_OK;
    if (mode & S_ISVTX)
        return error_set(error, WALRUS_E_PERMISSION, EPERM,
                         "any user can create files in this directory (mode %04o); give the log a directory of its own",
                         mode);
    return error_set(error, WALRUS_E_PERMISSION, EPERM,
                     "any user can delete files in this directory (mode %04o); run: chmod go-w '%s%s%s'", mode,
                     data_dir, key ? "/" : "", key ? key : "");
}

static enum walrus_code open_log(const struct walrus_options *options, bool is_replica, struct walrus_log **log,
                                 struct walrus_error *error)
{
    const char *data_dir = options->data_dir, *key = options->instance_key;
    bool writes = options->access != WALRUS_READ_ONLY && options->access != WALRUS_READ_UNTIL_CHANGED;
    bool create = writes && options->create;
    if (writes && !is_replica && is_of_cluster(data_dir, key))
        return error_set(error, WALRUS_E_READ_ONLY, EROFS, "the log is a replica");
    bool wants_uring = options->access != WALRUS_READ_ONLY && !options->io_uring_disabled;
    struct io *io = NULL;
    int rc = options->backend == WALRUS_BACKEND_MMAP
                 ? io_mmap_open(data_dir, key, create, &io)
                 : io_fd_open(data_dir, key, create, wants_uring, &io);
    if (rc < 0)
        return open_failed(rc, create, error);
    enum walrus_code code = keep_others_out(io, data_dir, key, create, error);
    if (code == WALRUS_OK)
        return (is_replica ? log_open_replica_on : log_open_on)(io, options, log, error);
    io->ops->destroy(io);
    return code;
}

static enum walrus_code open_as_possible(const struct walrus_options *options, bool is_replica, struct walrus_log **log,
                                         struct walrus_error *error)
{
    struct walrus_error for_writing, for_reading;
    enum walrus_code code = open_log(options, is_replica, log, &for_writing);
    if (code != WALRUS_E_READ_ONLY && code != WALRUS_E_NO_SPACE)
        return error_pass(error, code, &for_writing);
    struct walrus_options reading = *options;
    reading.access = WALRUS_READ_ONLY;
    enum walrus_code second = open_log(&reading, is_replica, log, &for_reading);
    if (second == WALRUS_E_NOT_FOUND) /* what matters is why none could be made */
        return error_pass(error, code, &for_writing);
    if (second == WALRUS_OK)
        (*log)->read_only_errno = for_writing.system_errno;
    return error_pass(error, second, &for_reading);
}

static enum walrus_code open_until_changed(const struct walrus_options *options, bool is_replica,
                                           struct walrus_log **log, struct walrus_error *error)
{
    struct walrus_error own;
    struct walrus_options attempt = *options;
    if (!is_replica && is_of_cluster(options->data_dir, options->instance_key))
        attempt.access = WALRUS_READ_ONLY;
    enum walrus_code code = open_log(&attempt, is_replica, log, &own);
    if (code != WALRUS_E_NOT_FOUND)
        return error_pass(error, code, &own);
    attempt.access = WALRUS_READ_WRITE_IF_POSSIBLE;
    return open_as_possible(&attempt, is_replica, log, error);
}

static enum walrus_code open_checked(const struct walrus_options *options, bool is_replica, struct walrus_log **log,
                                     struct walrus_error *error)
{
    if (!options || !log)
        return error_set(error, WALRUS_E_INVALID, 0, "the options or the pointer for the log are NULL");
    enum walrus_code code = api_check_options(options, error);
    bool may_fall_back = options->access == WALRUS_READ_WRITE_IF_POSSIBLE;
    if (code == WALRUS_OK && options->access == WALRUS_READ_UNTIL_CHANGED)
        code = open_until_changed(options, is_replica, log, error);
    else if (code == WALRUS_OK)
        code = (may_fall_back ? open_as_possible : open_log)(options, is_replica, log, error);
    if (code == WALRUS_OK && !is_replica) {
        api_prepare_timer(*log);
        overdue_resume(*log);
    }
    return prefix_log("open", options->data_dir, options->instance_key, code, error);
}

enum walrus_code walrus_open(const struct walrus_options *options, struct walrus_log **log, struct walrus_error *error)
{
    return open_checked(options, false, log, error);
}

enum walrus_code walrus_open_replica(const struct walrus_options *options, struct walrus_log **log,
                                     struct walrus_error *error)
{
    return open_checked(options, true, log, error);
}

/* The decision for the rollback is written to an overlay. The read-only open finds it, and carries it out in memory. */
static enum walrus_code open_point(const struct walrus_options *options, struct walrus_slice manifest,
                                   struct walrus_log **log, struct walrus_error *error)
{
    struct io *io = NULL;
    int rc = io_fd_open(options->data_dir, options->instance_key, false, false, &io);
    if (rc < 0)
        return open_failed(rc, false, error);
    enum walrus_code code = keep_others_out(io, options->data_dir, options->instance_key, false, error);
    if (code != WALRUS_OK) {
        io->ops->destroy(io);
        return code;
    }
    io = io_overlay_open(io);
    if (!io)
        return error_system(error, -ENOMEM, "open a point");
    code = rollback_decide(io, manifest, error);
    if (code != WALRUS_OK) {
        io->ops->destroy(io);
        return code;
    }
    io_overlay_freeze(io);
    return log_open_replica_on(io, options, log, error);
}

enum walrus_code walrus_open_point(const struct walrus_options *options, struct walrus_slice manifest,
                                   struct walrus_log **log, struct walrus_error *error)
{
    if (!options || !log || !manifest.data)
        return error_set(error, WALRUS_E_INVALID, 0, "the options, the manifest or the pointer for the log are NULL");
    struct walrus_options reading = *options;
    reading.access = WALRUS_READ_ONLY;
    enum walrus_code code = api_check_options(&reading, error);
    if (code == WALRUS_OK)
        code = open_point(&reading, manifest, log, error);
    return prefix_log("open", options->data_dir, options->instance_key, code, error);
}

enum walrus_code walrus_close(struct walrus_log *log, struct walrus_error *error)
{
    return log ? log_close(log, error) : WALRUS_OK;
}

enum walrus_code walrus_sync(struct walrus_log *log, struct walrus_error *error)
{
    return log_sync(log, error);
}

enum walrus_code walrus_log_info(struct walrus_log *log, struct walrus_log_info *info, struct walrus_error *error)
{
    (void)error;
    log_fill_info(log, info);
    return WALRUS_OK;
}

void walrus_log_release_memory(struct walrus_log *log)
{
    log_free_spare_buffers(log);
    frame_cache_free_if_idle(&log->frames);
}

enum walrus_code walrus_log_configure(struct walrus_log *log, const struct walrus_sync_policy *sync,
                                      const struct walrus_retention *retention, struct walrus_error *error)
{
    return walrus_log_configure_with_total(log, sync, retention, 0, error);
}

enum walrus_code walrus_log_configure_with_total(struct walrus_log *log, const struct walrus_sync_policy *sync,
                                                 const struct walrus_retention *retention, uint64_t total_bytes,
                                                 struct walrus_error *error)
{
    enum walrus_code code = sync ? api_check_sync(sync, false, error) : WALRUS_OK;
    if (code == WALRUS_OK && retention)
        code = api_check_retention(retention, false, error);
    if (code == WALRUS_OK && retention)
        code = api_check_total(retention, total_bytes, error);
    if (code == WALRUS_OK && retention)
        code = log_check_writable(log, error);
    return code == WALRUS_OK ? log_configure(log, sync, retention, total_bytes, error) : code;
}

void walrus_open_paused(bool is_paused)
{
    log_open_paused(is_paused);
}

void walrus_log_pause_retention(struct walrus_log *log, bool paused)
{
    if (log->is_replica)
        return;
    janitor_pause(&log->janitor, paused);
    if (!paused)
        (void)log_check_writable(log, NULL);
}

/*
 * A log that nobody serves, for those who look at its files or mend them: *io is the caller's to destroy. Locking a log
 * finishes an interrupted backup. With `overlaid`, that happens only in memory.
 */
static enum walrus_code open_files(const char *data_dir, const char *key, bool overlaid, struct io **io,
                                   struct walrus_error *error)
{
    enum walrus_code code = check_place(data_dir, key, error);
    int rc = code == WALRUS_OK ? io_fd_open(data_dir, key, false, false, io) : 0;
    if (code == WALRUS_OK && rc == 0 && overlaid && !(*io = io_overlay_open(*io)))
        rc = -ENOMEM;
    return rc < 0 ? open_failed(rc, false, error) : code;
}

enum walrus_code walrus_inspect(const char *data_dir, const char *instance_key, unsigned flags,
                                int (*visit)(const struct walrus_item *item, void *context), void *context,
                                struct walrus_inspect_summary *summary, struct walrus_error *error)
{
    struct io *io = NULL;
    enum walrus_code code = api_check_flags(flags, WALRUS_INSPECT_UNLOCKED, error);
    if (code == WALRUS_OK)
        code = open_files(data_dir, instance_key, !(flags & WALRUS_INSPECT_UNLOCKED), &io, error);
    if (code == WALRUS_OK) {
        code = inspect_on(io, flags, visit, context, summary, error);
        io->ops->destroy(io);
    }
    return prefix_log("inspect", data_dir, instance_key, code, error);
}

enum walrus_code walrus_inspect_names(const char *data_dir, const char *instance_key,
                                      int (*visit)(enum walrus_name_kind kind, const char *name, void *context),
                                      void *context, struct walrus_error *error)
{
    struct io *io = NULL;
    if (!visit)
        return error_set(error, WALRUS_E_INVALID, 0, "the visit function is NULL");
    enum walrus_code code = open_files(data_dir, instance_key, false, &io, error);
    if (code == WALRUS_OK) {
        code = inspect_names_on(io, visit, context, error);
        io->ops->destroy(io);
    }
    return prefix_log("list the names of", data_dir, instance_key, code, error);
}

enum walrus_code walrus_repair(const char *data_dir, const char *instance_key, unsigned flags,
                               int (*visit)(const struct walrus_repair_step *step, void *context), void *context,
                               struct walrus_repair_summary *summary, struct walrus_error *error)
{
    struct io *io = NULL;
    enum walrus_code code = api_check_flags(flags, WALRUS_REPAIR_DRY_RUN, error);
    if (code == WALRUS_OK)
        code = open_files(data_dir, instance_key, (flags & WALRUS_REPAIR_DRY_RUN) != 0, &io, error);
    if (code == WALRUS_OK) {
        if (!(flags & WALRUS_REPAIR_DRY_RUN))
            code = keep_others_out(io, data_dir, instance_key, false, error);
        if (code == WALRUS_OK)
            code = repair_on(io, flags, visit, context, summary, error);
        io->ops->destroy(io);
    }
    return prefix_log("repair", data_dir, instance_key, code, error);
}
