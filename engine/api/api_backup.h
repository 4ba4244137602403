/* api_backup.h - what the calls that copy a point have in common. */
#ifndef WALRUS_API_BACKUP_H
#define WALRUS_API_BACKUP_H

#include <walrus/walrus_backup.h>

#include "io/io.h"

#define BACKUP_LOCK_WAIT_MS 1000U

/* `copy` may be NULL, which is an error. */
enum walrus_code backup_check_copy(const struct walrus_copy *copy, struct walrus_error *error);

/* Creates the directory if it is missing. The caller destroys *io unless it is NULL, also after a failure. */
enum walrus_code backup_open_directory(const char *directory, struct io **io, struct walrus_error *error);

/* The same, and locks it. Unlike log_lock(), it finishes no rollback, which would remove the files of a newer point. */
enum walrus_code backup_lock_directory(const char *directory, struct io **io, struct walrus_error *error);

#endif
