/*
 * option_values.h - the names and values of the daemon's options, for -o and for the configuration file.
 */
#ifndef WALRUSFS_OPTION_VALUES_H
#define WALRUSFS_OPTION_VALUES_H

#include <stdbool.h>

#include "fs/process/options.h"

enum option_outcome {
    OPTION_SET,
    OPTION_UNKNOWN, /* nothing is reported */
    OPTION_INVALID, /* reported */
};

/* Sets one option. `name` is in lower case. `value` is NULL if there is no `=`. `place` starts each message. */
enum option_outcome option_set(struct fs_options *options, const char *name, const char *value, const char *place);

/* Adds the flags that the kernel and libfuse need to options->fuse. False without memory. */
bool option_add_fuse_flags(struct fs_options *options);

bool option_has_fuse_flag(const struct fs_options *options, const char *name);

/* Clears a flag such as "noexec", for its opposite on the command line. False if there is no such flag. */
bool option_clear_fuse_flag(struct fs_options *options, const char *name);

#endif
