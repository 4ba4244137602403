/* extension.h - the table of the daemon's extensions. */
#ifndef WALRUSFS_EXTENSION_H
#define WALRUSFS_EXTENSION_H

#include "fs/daemon/extension_hooks.h"

/* The enabled extension after `previous`, or the first one if that is NULL. NULL at the end. */
const struct extension *extension_next(const struct fs_options *options, const struct extension *previous);

/* Calls check_build of the enabled extensions. Returns 0 or the first exit code. */
int extension_check_build(const struct fs_options *options);

/* Adds the metrics of all enabled extensions. `context` is the struct server. */
void extension_add_metrics(struct buffer *text, void *context);

/* True if any extension has an option of this name. */
bool extension_has_option(const char *name);

/* The first enabled extension that allows no successor, or NULL. */
const struct extension *extension_against_successor(const struct fs_options *options);

#endif
