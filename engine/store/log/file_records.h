/* file_records.h - the catalog records that say which files a log has. */
#ifndef WALRUS_STORE_FILE_RECORDS_H
#define WALRUS_STORE_FILE_RECORDS_H

#include "store/state/log_state.h"

/* From now on, records each file that is created or removed. Recovery calls it once the catalog is open. */
void log_keep_record(struct walrus_log *log);

/* Writes a record for each existing file, and one for the highest segment number ever used. */
enum walrus_code log_emit_files(struct walrus_log *log, struct catalog *into, struct walrus_error *error);

#endif
