/*
 * own_paths.h - keeps the daemon from using files through its own mount.
 *
 * A daemon that opens such a path waits for its own answer. At a start or a revival nobody gives that answer, and an
 * open log file would keep the mount busy for ever.
 */
#ifndef WALRUSFS_OWN_PATHS_H
#define WALRUSFS_OWN_PATHS_H

#include <stdbool.h>

#include "fs/process/options.h"

/*
 * True if resolving `path` enters the mount, or will once that is there: also through a symbolic link, a bind mount or
 * on the way to "..". It asks the mount nothing. `mountpoint` is absolute, or NULL if there is none.
 */
bool own_paths_enter_mount(const char *path, const char *mountpoint);

/* The configuration file, if the mount hides it. Otherwise NULL. */
const char *own_paths_hidden_config(const struct fs_options *options);

/*
 * A file that each successor must read and that the mount hides, or NULL. Relative paths start in `directory`, which
 * may be NULL for the current one.
 */
const char *own_paths_hidden_input(const struct fs_options *options, const char *directory);

#endif
