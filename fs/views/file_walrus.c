/*
 * file_walrus.c - .walrus: what there is to know of the mount itself. version; options: everything that is in force, as
 * lines of key=value; errors: the last ones, with their reasons. stats.json and metrics: log_report.h.
 */
#include <unistd.h>

#include "fs/state/access.h"
#include "fs/state/error_list.h"
#include "fs/views/file_text.h"
#include "fs/state/fs_state.h"
#include "fs/state/last_known.h"
#include "fs/views/log_report.h"
#include "fs/transport/request.h"
#include "service/base/buffer.h"
#include "service/core/budgets.h"

static int fill_version(struct request *request, const struct open_file *file, struct buffer *text)
{
    (void)request;
    (void)file;
    buffer_printf(text, "walrusfs %s, libfuse %s\n", walrus_version(), fuse_pkgversion());
    return 0;
}

static const char *yes_or_no(bool value)
{
    return value ? "yes" : "no";
}

/* In the largest unit that keeps it exact, as retention=age: is shown. */
static const char *undo_time_text(uint64_t time_ms, char words[WALRUS_POLICY_TEXT_MAX])
{
    const struct walrus_retention age = {.mode = WALRUS_RETAIN_AGE, .limit = time_ms};
    return time_ms > 0 ? walrus_retention_text(&age, words) + sizeof "age:" - 1 : "0";
}

/* What the log has made of its options. */
static int add_log_options(struct fs *fs, struct buffer *text)
{
    char words[WALRUS_LIMITS_TEXT_MAX];
    struct walrus_log_info info;
    struct service_space space = {0};
    struct walrus_error error;
    const struct walrus_options *options = &fs->options->log;
    if (last_known_log(fs, &info, &space, &error) != WALRUS_OK) {
        return fs_errno(fs, &error);
    }
    const struct walrus_undo_info undo = space.undo;
    const struct walrus_retention_limits retention = budgets_log_retention(&info, &space);
    buffer_printf(text, "sync=%s\n", walrus_sync_policy_text(&info.sync, words));
    buffer_printf(text, "consistency=%s\n", walrus_consistency_text(&info.consistency, words));
    buffer_printf(text, "retention=%s\n", walrus_retention_limits_text(&retention, words));
    buffer_printf(text, "undo=%s\n", undo_time_text(undo.settings.time_ms, words));
    buffer_printf(text, "undo_bytes=%llu\n", (unsigned long long)undo.settings.bytes);
    buffer_printf(text, "compress=%s\n", space.compression == WALRUS_COMPRESSION_ON ? "on" : "off");
    buffer_printf(text, "backend=%s\n", info.backend == WALRUS_BACKEND_MMAP ? "mmap" : "fd");
    buffer_printf(text, "backend_reason=%s\n", info.backend_reason);
    buffer_printf(text, "io_uring=%s\n",
                !info.io_uring_active                         ? "no"
                : info.io_uring_writes && info.io_uring_reads ? "writes,reads"
                : info.io_uring_writes                        ? "writes"
                                                              : "reads");
    buffer_printf(text, "io_uring_reason=%s\n", info.io_uring_reason);
    /* Of .batch. The log itself takes more, for a write(2) of many lines. */
    buffer_printf(text, "batch_entries=%u\n", WALRUS_BATCH_ENTRIES_MAX);
    buffer_printf(text, "topics_max=%llu\n", (unsigned long long)options->topics_max);
    buffer_printf(text, "topic_bytes_max=%llu\n", (unsigned long long)options->topic_bytes_max);
    buffer_printf(text, "free_bytes_min=%llu\n", (unsigned long long)options->free_bytes_min);
    buffer_printf(text, "segment_bytes=%llu\n", (unsigned long long)options->segment_bytes);
    buffer_printf(text, "block_bytes_max=%u\n", (unsigned)options->block_bytes_max);
    buffer_printf(text, "mark_bytes=%llu\n", (unsigned long long)options->mark_bytes);
    buffer_printf(text, "journal_bytes=%llu\n", (unsigned long long)options->journal_bytes);
    return 0;
}

static int fill_options(struct request *request, const struct open_file *file, struct buffer *text)
{
    static const char *const nonblock[] = {
        [NONBLOCK_CONSUME] = "consume", [NONBLOCK_PEEK] = "peek", [NONBLOCK_OFF] = "off"};
    static const char *const transports[] = {
        [TRANSPORT_AUTO] = "auto", [TRANSPORT_URING] = "uring", [TRANSPORT_PLAIN] = "plain"};
    static const char *const sandboxes[] = {[SANDBOX_TRY] = "try", [SANDBOX_ON] = "on", [SANDBOX_OFF] = "off"};
    (void)file;
    struct fs *fs = request->fs;
    const struct fs_options *options = fs->options;
    char transport[256];
    transport_describe(&fs->transport, transport, sizeof transport);
    buffer_printf(text, "data_dir=%s\n", options->data_dir);
    buffer_printf(text, "mountpoint=%s\n", options->mountpoint);
    buffer_printf(text, "config=%s\n", options->config_text != NULL ? options->config_text : "");
    buffer_printf(text, "key=%s\n", options->log.instance_key != NULL ? options->log.instance_key : "");
    int status = add_log_options(fs, text);
    /* GCC reads an atomic subscript with a plain load. */
    buffer_printf(text, "nonblock=%s\n", nonblock[atomic_load(&options->nonblock)]);
    buffer_printf(text, "transport=%s\n", transports[options->transport]);
    buffer_printf(text, "transport_in_use=%s\n", transport);
    buffer_printf(text, "busy_poll=%s\n", yes_or_no(!options->no_busy_poll && !fs->transport.active));
    buffer_printf(text, "close_waits=%s\n", yes_or_no(!fs->closes_late));
    buffer_printf(text, "sandbox=%s\n", sandboxes[options->sandbox]);
    buffer_printf(text, "sandbox_in_force=%s\n", fs->sandbox.description);
    buffer_printf(text, "batch_bytes=%llu\n", (unsigned long long)options->batch_bytes_max);
    buffer_printf(text, "batch_io=%s\n", options->batch_uring ? "uring" : "auto");
    buffer_printf(text, "guard=%s\n", yes_or_no(options->guard_mountpoint));
    buffer_printf(text, "revive=%s\n", yes_or_no(options->revive));
    buffer_printf(text, "metrics=%s\n", options->metrics_address != NULL ? options->metrics_address : "");
    buffer_printf(text, "log_file=%s\n", options->log_file != NULL ? options->log_file : "");
    buffer_printf(text, "write_bytes_max=%zu\n", fs->whole_write_bytes);
    buffer_printf(text, "ro=%s\n", yes_or_no(options->read_only));
    buffer_printf(text, "showctl=%s\n", yes_or_no(options->show_control_files));
    buffer_printf(text, "local_locks=%s\n", yes_or_no(options->local_locks));
    buffer_printf(text, "debug=%s\n", yes_or_no(options->debug));
    return status;
}

/* To root and to whoever runs the mount all of them, to others their own: errors name topics. */
static int fill_errors(struct request *request, const struct open_file *file, struct buffer *text)
{
    uid_t uid = fuse_req_ctx(request->req)->uid;
    uint64_t *next = text_file_next(file);
    *next = error_list_write(request->fs->errors, uid, uid == 0 || uid == getuid(), *next, text);
    return 0;
}

static int fill_stats(struct request *request, const struct open_file *file, struct buffer *text)
{
    (void)file;
    return log_report_json(request->fs, text);
}

/* Topics are listed as far as the reader could find and read them. */
static int fill_metrics(struct request *request, const struct open_file *file, struct buffer *text)
{
    (void)file;
    struct caller caller;
    int status = caller_init(&caller, request->req);
    if (status == 0) {
        status = log_report_metrics(request->fs, &caller, READ_FRESH, text);
        caller_fini(&caller);
    }
    return status;
}

#define INFO_FILE(name)                                                                                                \
    TEXT_FILE_HOOKS(name)                                                                                              \
    const struct file_kind file_kind_##name = {                                                                        \
        .reads_on_readers = true,                                                                                      \
        .open = open_##name,                                                                                           \
        .read = text_file_read,                                                                                        \
        .close = text_file_close,                                                                                      \
        .save = text_file_save,                                                                                        \
        .restore = restore_##name,                                                                                     \
    }

INFO_FILE(version);
INFO_FILE(options);
INFO_FILE(errors);
INFO_FILE(stats);
INFO_FILE(metrics);
