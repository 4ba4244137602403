/*
 * log_settings.c - what topics without settings of their own go by: sync policy and retention of the log. They come
 * from the options of the open, the retention also from the catalogue, and may be changed while the log is used.
 */
#include "store/topic/log_settings.h"

#include "base/clock.h"
#include "base/error.h"
#include "store/topic/budget_table.h"
#include "store/topic/retention_notes.h"
#include "store/topic/topic_table.h"

static uint64_t pack(const struct walrus_sync_policy *policy)
{
    return (uint64_t)policy->mode << 32 | policy->interval_ms;
}

void log_settings_take_options(struct walrus_log *log)
{
    atomic_store(&log->settings.sync, pack(&log->options.sync));
    log->settings.retention = log->options.retention;
}

void log_settings_init(struct walrus_log *log)
{
    pthread_mutex_init(&log->settings.change_lock, NULL);
    pthread_mutex_init(&log->settings.lock, NULL);
    pthread_mutex_init(&log->budgets.listing_lock, NULL);
    log_settings_take_options(log);
}

void log_settings_fini(struct walrus_log *log)
{
    pthread_mutex_destroy(&log->settings.change_lock);
    pthread_mutex_destroy(&log->settings.lock);
    pthread_mutex_destroy(&log->budgets.listing_lock);
}

struct catalog_record log_settings_record(const struct walrus_retention *retention, uint64_t total_bytes)
{
    bool is_default = retention->mode == WALRUS_RETAIN_DEFAULT;
    return (struct catalog_record){.type = CATALOG_LOG_CHANGED,
                                   .time_ns = clock_realtime_ns(),
                                   .retention_mode = (uint8_t)(is_default ? WALRUS_RETAIN_INHERIT : retention->mode),
                                   .retention_limit = retention->limit,
                                   .total_bytes = total_bytes};
}

static enum walrus_code look_again(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)context;
    (void)error;
    retention_note_settings(topic);
    retention_await_move(topic);
    return WALRUS_OK;
}

/* Stored before anything is freed by it: whoever opens the log next and says nothing must not free more. */
static enum walrus_code change_retention(struct walrus_log *log, const struct walrus_retention *retention,
                                         uint64_t total_bytes, struct walrus_error *error)
{
    struct catalog_record record = log_settings_record(retention, total_bytes);
    uint64_t ticket;
    enum walrus_code code = catalog_append(&log->catalog, &record, &ticket, error);
    if (code == WALRUS_OK)
        code = catalog_wait(&log->catalog, ticket, error);
    if (code != WALRUS_OK)
        return error_prefix(error, code, "store the log's retention");
    /* Neither rule's total may apply to a topic that only the other rule lets go. */
    budget_table_set_total_of_log(log, 0);
    pthread_mutex_lock(&log->settings.lock);
    log->settings.retention = *retention;
    pthread_mutex_unlock(&log->settings.lock);
    budget_table_set_total_of_log(log, total_bytes);
    if (total_bytes != 0)
        janitor_note_budgets(&log->janitor);
    return topic_table_each(&log->names, look_again, NULL, error);
}

enum walrus_code log_configure(struct walrus_log *log, const struct walrus_sync_policy *sync,
                               const struct walrus_retention *retention, uint64_t total_bytes, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    pthread_mutex_lock(&log->settings.change_lock);
    if (retention) {
        struct walrus_retention before = log->settings.retention; /* changed only under change_lock */
        if (before.mode != retention->mode || before.limit != retention->limit ||
            budget_table_total_of_log(log) != total_bytes)
            code = change_retention(log, retention, total_bytes, error);
    }
    if (code == WALRUS_OK && sync) {
        atomic_store(&log->settings.sync, pack(sync));
        if (sync->mode == WALRUS_SYNC_EVERY)
            flusher_note_interval(&log->flusher, sync->interval_ms);
    }
    pthread_mutex_unlock(&log->settings.change_lock);
    return code;
}

void log_record_undo(struct catalog_record *record, uint64_t time_ms, uint64_t bytes)
{
    record->has_undo = true;
    record->undo_ms = time_ms;
    record->undo_bytes = bytes;
}

void log_take_undo(struct walrus_log *log, const struct walrus_undo_settings *settings)
{
    atomic_store(&log->undo.time_ms, settings->time_ms);
    atomic_store(&log->undo.bytes_max, settings->bytes);
    atomic_store(&log->undo.configured, true);
}

static enum walrus_code change_undo(struct walrus_log *log, const struct walrus_undo_settings *settings,
                                    struct walrus_error *error)
{
    struct catalog_record record = log_settings_record(&log->settings.retention, budget_table_total_of_log(log));
    log_record_undo(&record, settings->time_ms, settings->bytes);
    uint64_t ticket;
    enum walrus_code code = catalog_append(&log->catalog, &record, &ticket, error);
    if (code == WALRUS_OK)
        code = catalog_wait(&log->catalog, ticket, error);
    if (code != WALRUS_OK)
        return error_prefix(error, code, "store the undo settings");
    log_take_undo(log, settings);
    return topic_table_each(&log->names, look_again, NULL, error);
}

enum walrus_code log_configure_undo(struct walrus_log *log, const struct walrus_undo_settings *settings,
                                    struct walrus_error *error)
{
    pthread_mutex_lock(&log->settings.change_lock);
    bool stored = atomic_load(&log->undo.configured) && atomic_load(&log->undo.time_ms) == settings->time_ms &&
                  atomic_load(&log->undo.bytes_max) == settings->bytes;
    enum walrus_code code = stored ? WALRUS_OK : change_undo(log, settings, error);
    pthread_mutex_unlock(&log->settings.change_lock);
    return code;
}

void log_take_compression(struct walrus_log *log, uint8_t stored)
{
    atomic_store(&log->packer.setting, stored == WALRUS_COMPRESSION_ON ? WALRUS_COMPRESSION_ON : WALRUS_COMPRESSION_OFF);
}

static enum walrus_code note_for_packer(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)context;
    (void)error;
    packer_note_topic(&topic->log->packer, topic);
    return WALRUS_OK;
}

/* The feature comes first, so that no older version ever opens a log with a pack. */
static enum walrus_code change_compression(struct walrus_log *log, enum walrus_compression setting,
                                           struct walrus_error *error)
{
    struct catalog_record record = log_settings_record(&log->settings.retention, budget_table_total_of_log(log));
    uint64_t ticket;
    record.compression = (uint8_t)setting;
    enum walrus_code code =
        setting == WALRUS_COMPRESSION_ON ? catalog_require(&log->catalog, FORMAT_PACKS, error) : WALRUS_OK;
    if (code == WALRUS_OK)
        code = catalog_append(&log->catalog, &record, &ticket, error);
    if (code == WALRUS_OK)
        code = catalog_wait(&log->catalog, ticket, error);
    if (code != WALRUS_OK)
        return error_prefix(error, code, "store the compression setting");
    log_take_compression(log, record.compression);
    return topic_table_each(&log->names, note_for_packer, NULL, error);
}

enum walrus_code log_configure_compression(struct walrus_log *log, enum walrus_compression setting,
                                           struct walrus_error *error)
{
    pthread_mutex_lock(&log->settings.change_lock);
    enum walrus_code code =
        atomic_load(&log->packer.setting) == setting ? WALRUS_OK : change_compression(log, setting, error);
    pthread_mutex_unlock(&log->settings.change_lock);
    return code;
}
