#include "fs/reload.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include <walrus/walrus_undo.h>

#include "fs/node_options.h"
#include "fs/process/command_line.h"
#include "fs/process/own_paths.h"
#include "service/base/say.h"
#include "service/core/budgets.h"
#include "service/core/retention_change.h"
#include "service/core/service.h"

/* Lists of names, for the report. */
struct changes {
    char taken[200];
    char waiting[200];
};

static void add(char list[200], const char *name)
{
    size_t length = strlen(list);
    snprintf(list + length, 200 - length, "%s%s", length > 0 ? ", " : "", name);
}

static bool texts_differ(const char *a, const char *b)
{
    return strcmp(a != NULL ? a : "", b != NULL ? b : "") != 0;
}

static void take(struct fs_options *options, const struct fs_options *fresh, struct changes *changes)
{
    if (atomic_exchange(&options->nonblock, fresh->nonblock) != fresh->nonblock) {
        add(changes->taken, "nonblock");
    }
    if (atomic_exchange(&options->batch_bytes_max, fresh->batch_bytes_max) != fresh->batch_bytes_max) {
        add(changes->taken, "batch_bytes");
    }
    if (atomic_exchange(&options->show_control_files, fresh->show_control_files) != fresh->show_control_files) {
        add(changes->taken, "showctl");
    }
    if (atomic_exchange(&options->local_locks, fresh->local_locks) != fresh->local_locks) {
        add(changes->taken, "local_locks");
    }
    if (atomic_exchange(&options->batch_uring, fresh->batch_uring) != fresh->batch_uring) {
        add(changes->taken, "batch_io");
    }
}

static void take_sync(struct service *log, struct walrus_options *options, const struct walrus_options *fresh,
                      struct changes *changes)
{
    struct walrus_error error;
    bool synced = options->sync.mode != fresh->sync.mode || options->sync.interval_ms != fresh->sync.interval_ms;
    if (synced && service_log_configure(log, &fresh->sync, NULL, &error) == WALRUS_OK) {
        options->sync = fresh->sync;
        add(changes->taken, "sync");
    } else if (synced) {
        report("cannot change sync: %s", error.message);
    }
}

static bool stores_settings(struct service *service, const struct fs_options *options)
{
    struct walrus_log_info log;
    return !options->read_only && !options->is_remote && service_log_info(service, &log, NULL) == WALRUS_OK &&
           !log.read_only;
}

static bool apply_compression(struct service *service, const struct compression_options *compression)
{
    struct walrus_error error;
    bool changed = false;
    if (service_compression_apply(service, compression, &changed, &error) != WALRUS_OK) {
        report("cannot change compress: %s", error.message);
    }
    return changed;
}

void reload_start_compression(struct service *service, const struct fs_options *options)
{
    struct compression_options compression = options->compression;
    if (!stores_settings(service, options)) {
        compression.setting = WALRUS_COMPRESSION_UNSET;
    }
    (void)apply_compression(service, &compression);
}

static bool reload_compression(struct service *service, const struct fs_options *options)
{
    return options->compression.setting != WALRUS_COMPRESSION_UNSET && stores_settings(service, options) &&
           apply_compression(service, &options->compression);
}

/* Whether the log has another retention than the options ask for. Without the option, it keeps only `all`. */
static bool must_change_retention(const struct walrus_retention_limits *present, const struct fs_options *options)
{
    const struct walrus_retention *wanted = &options->log.retention;
    if (wanted->mode == WALRUS_RETAIN_INHERIT) {
        const bool frees = present->rule.mode != WALRUS_RETAIN_ALL || present->total_bytes != 0;
        return frees && present->rule.mode != WALRUS_RETAIN_DEFAULT;
    }
    return present->rule.mode != wanted->mode || present->rule.limit != wanted->limit ||
           present->total_bytes != options->total_bytes;
}

static bool reload_retention(struct service *service, const struct fs_options *options)
{
    struct walrus_log_info log;
    struct service_space space;
    struct walrus_error error;
    struct retention_change freed = {0};
    char rule[WALRUS_LIMITS_TEXT_MAX];
    const bool is_removed = options->log.retention.mode == WALRUS_RETAIN_INHERIT;
    if (options->is_remote || (is_removed && !stores_settings(service, options)) ||
        service_log_info(service, &log, nullptr) != WALRUS_OK ||
        service_space_info(service, &space, nullptr) != WALRUS_OK) {
        return false;
    }
    const struct walrus_retention_limits present = budgets_log_retention(&log, &space);
    const struct walrus_retention wanted =
        is_removed ? (struct walrus_retention){.mode = WALRUS_RETAIN_DEFAULT} : options->log.retention;
    if (!must_change_retention(&present, options)) {
        return false;
    }
    (void)walrus_retention_limits_text(&present, rule);
    if (!is_removed) {
        retention_change_of_log(&freed, service, &wanted);
    }
    if (budgets_set_log_retention(service, &wanted, options->total_bytes, &error) != WALRUS_OK) {
        if (is_removed) {
            report("cannot remove the retention %s: %s", rule, error.message);
        } else {
            report("cannot change retention: %s", error.message);
        }
        return false;
    }
    if (is_removed) {
        report_note("the options have no retention, so the log's former rule %s no longer applies", rule);
    }
    retention_change_report(&freed, nullptr);
    return true;
}

static bool reload_undo(struct service *service, const struct fs_options *options)
{
    struct walrus_undo_info stored;
    struct walrus_error error;
    if (!stores_settings(service, options) || service_undo_info(service, &stored, NULL) != WALRUS_OK) {
        return false;
    }
    struct walrus_undo_settings settings = {WALRUS_UNDO_TIME_MS_DEFAULT, WALRUS_UNDO_BYTES_DEFAULT};
    if (stored.configured) {
        settings.time_ms = MAX(settings.time_ms, stored.settings.time_ms);
        settings.bytes = MAX(settings.bytes, stored.settings.bytes);
    }
    settings.time_ms = options->undo_ms.given ? options->undo_ms.value : settings.time_ms;
    settings.bytes = options->undo_bytes.given ? options->undo_bytes.value : settings.bytes;
    if (stored.configured && settings.time_ms == stored.settings.time_ms && settings.bytes == stored.settings.bytes) {
        return false;
    }
    /* A full disk must not prevent the mount through which it can be emptied. */
    if (service_undo_configure(service, &settings, &error) != WALRUS_OK) {
        report("cannot store the undo settings: %s", error.message);
        return false;
    }
    return true;
}

void reload_start(struct service *service, const struct fs_options *options)
{
    (void)reload_retention(service, options);
    (void)reload_undo(service, options);
}

static void take_for_cluster(struct node_options *node, struct changes *changes)
{
    struct walrus_error error;
    unsigned changed = 0;
    if (!node_options_apply(node, &changed, &error)) {
        report("cannot finish changing the cluster's settings: %s; reload again", error.message);
    }
    if ((changed & 1U << LOG_OPTION_RETENTION) != 0) {
        add(changes->taken, "retention");
    }
    if ((changed & (1U << LOG_OPTION_UNDO | 1U << LOG_OPTION_UNDO_BYTES)) != 0) {
        add(changes->taken, "undo");
    }
    if ((changed & 1U << LOG_OPTION_COMPRESS) != 0) {
        add(changes->taken, "compress");
    }
}

static void take_stored(struct service *log, struct node_options *node, struct fs_options *options,
                        const struct fs_options *fresh, struct changes *changes)
{
    options->undo_ms = fresh->undo_ms;
    options->undo_bytes = fresh->undo_bytes;
    options->compression.setting = fresh->compression.setting;
    if (!options->is_remote) {
        options->log.retention = fresh->log.retention;
        options->total_bytes = fresh->total_bytes;
    }
    if (node != NULL) {
        node_options_set(node, fresh);
        take_for_cluster(node, changes);
        return;
    }
    if (reload_retention(log, options)) {
        add(changes->taken, "retention");
    }
    if (reload_undo(log, fresh)) {
        add(changes->taken, "undo");
    }
    if (reload_compression(log, options)) {
        add(changes->taken, "compress");
    }
}

void reload_after_remount(struct service *log, struct node_options *node, const struct fs_options *options)
{
    if (node != NULL) {
        take_for_cluster(node, &(struct changes){0});
        return;
    }
    reload_start(log, options);
    (void)reload_compression(log, options);
}

static void compare(const struct fs_options *options, const struct fs_options *fresh, struct changes *changes)
{
    const struct walrus_options *log = &options->log;
    const struct walrus_options *fresh_log = &fresh->log;
    if (log->consistency.mode != fresh_log->consistency.mode ||
        log->consistency.interval_entries != fresh_log->consistency.interval_entries) {
        add(changes->waiting, "consistency");
    }
    if (options->compression.has_delay != fresh->compression.has_delay ||
        options->compression.delay_ms != fresh->compression.delay_ms) {
        add(changes->waiting, "compress_delay");
    }
    if (options->transport != fresh->transport) {
        add(changes->waiting, "transport");
    }
    if (options->read_only != fresh->read_only) {
        add(changes->waiting, "ro");
    }
    if (options->no_busy_poll != fresh->no_busy_poll) {
        add(changes->waiting, "no_busy_poll");
    }
    if (options->close_waits != fresh->close_waits) {
        add(changes->waiting, "close_waits");
    }
    if (options->sandbox != fresh->sandbox) {
        add(changes->waiting, "sandbox");
    }
    if (log->backend != fresh_log->backend) {
        add(changes->waiting, "backend");
    }
    if (log->io_uring_disabled != fresh_log->io_uring_disabled) {
        add(changes->waiting, "no_uring");
    }
    if (log->topics_max != fresh_log->topics_max) {
        add(changes->waiting, "topics_max");
    }
    if (log->topic_bytes_max != fresh_log->topic_bytes_max) {
        add(changes->waiting, "topic_bytes_max");
    }
    if (log->free_bytes_min != fresh_log->free_bytes_min) {
        add(changes->waiting, "free_bytes_min");
    }
    if (texts_differ(log->instance_key, fresh_log->instance_key)) {
        add(changes->waiting, "key");
    }
    if (options->guard_mountpoint != fresh->guard_mountpoint) {
        add(changes->waiting, "guard");
    }
    if ((options->revive != fresh->revive && !fresh->revive_is_optional) ||
        options->revive_limit != fresh->revive_limit ||
        options->revive_reset_ms.value != fresh->revive_reset_ms.value) {
        add(changes->waiting, "revive");
    }
    if (texts_differ(options->metrics_address, fresh->metrics_address)) {
        add(changes->waiting, "metrics");
    }
    if (texts_differ(options->log_file, fresh->log_file)) {
        add(changes->waiting, "log_file");
    }
}

/* A file that is gone is as good as an empty one, but a typing error in its name must not look like success. */
static void report_changes(const struct fs_options *fresh, const struct changes *changes)
{
    const char *path = fresh->config_text != NULL ? fresh->config_text : CONFIG_DEFAULT_PATH;
    const char *state = fresh->has_config ? "was reloaded" : "does not exist";
    if (strcmp(path, "none") == 0) {
        path = "-o config=none:";
        state = "no configuration file to reload";
    }
    report_note("%s %s; changed now: %s; needs a new mount: %s", path, state,
                changes->taken[0] != '\0' ? changes->taken : "nothing",
                changes->waiting[0] != '\0' ? changes->waiting : "nothing");
}

void reload_options(struct service *log, struct node_options *node, struct fs_options *options, char *errors,
                    size_t errors_size)
{
    report_copy_to(errors, errors_size);
    struct fs_options fresh = {0};
    struct changes changes = {0};
    const char *hidden = own_paths_hidden_config(options);
    if (hidden != NULL) {
        report("cannot reload %s: the path leads into the daemon's own mount, so nothing was changed", hidden);
    } else if (options_parse_again(&fresh, options) != OPTIONS_OK) {
        report("the configuration file has an error, so nothing was changed");
    } else {
        if (!options->is_remote) {
            take_sync(log, &options->log, &fresh.log, &changes);
        }
        take_stored(log, node, options, &fresh, &changes);
        take(options, &fresh, &changes);
        compare(options, &fresh, &changes);
        report_changes(&fresh, &changes);
    }
    options_fini(&fresh);
    report_copy_to(NULL, 0);
}
