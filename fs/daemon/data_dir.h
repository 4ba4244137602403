/*
 * data_dir.h - the data directory, and the directory of the log in it.
 */
#ifndef WALRUSFS_DATA_DIR_H
#define WALRUSFS_DATA_DIR_H

#include <limits.h>
#include <stdbool.h>

#include "fs/process/options.h"

/*
 * Creates the directory if it is missing, and makes its path absolute. Puts a URL on one line. Returns 0, or reports
 * and returns an exit code.
 */
int data_dir_prepare(struct fs_options *options, bool *created);

/* The directory with the log's files: the data directory, or the key's directory in it. Returns `path`. */
const char *data_dir_log_path(const struct walrus_options *options, char path[PATH_MAX]);

/* Opens that directory. -1 with errno. */
int data_dir_open_log(const struct walrus_options *options);

/* True if the log, or the directory in which it will be created, belongs to another user. */
bool data_dir_is_foreign(const struct walrus_options *options);

/* True if the key names no log yet, and the data directory holds another log. */
bool data_dir_key_adds_log(const struct walrus_options *options);

#endif
