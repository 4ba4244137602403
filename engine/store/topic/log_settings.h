/* log_settings.h - the log's default sync policy and retention. */
#ifndef WALRUS_STORE_LOG_SETTINGS_H
#define WALRUS_STORE_LOG_SETTINGS_H

#include <walrus/walrus_undo.h>

#include "store/state/log_state.h"

/* walrus_log_configure_with_total() */
enum walrus_code log_configure(struct walrus_log *log, const struct walrus_sync_policy *sync,
                               const struct walrus_retention *retention, uint64_t total_bytes,
                               struct walrus_error *error);
/* From the options of the open; recovery does it again when it knows what is stored. */
void log_settings_init(struct walrus_log *log);
void log_settings_fini(struct walrus_log *log);
void log_settings_take_options(struct walrus_log *log);
/* What the catalog says of a retention of the log's. */
struct catalog_record log_settings_record(const struct walrus_retention *retention, uint64_t total_bytes);

/* walrus_undo_configure() */
enum walrus_code log_configure_undo(struct walrus_log *log, const struct walrus_undo_settings *settings,
                                    struct walrus_error *error);
/* Puts the settings in force without storing them. */
void log_take_undo(struct walrus_log *log, const struct walrus_undo_settings *settings);
/* Adds undo settings to a record of log_settings_record(). */
void log_record_undo(struct catalog_record *record, uint64_t time_ms, uint64_t bytes);

/* walrus_compression_set() */
enum walrus_code log_configure_compression(struct walrus_log *log, enum walrus_compression setting,
                                           struct walrus_error *error);
/* Puts a stored setting in force. */
void log_take_compression(struct walrus_log *log, uint8_t stored);

#endif
