/*
 * serve.h - the life of the serving process: sandbox, log, extensions, mount, control socket, metrics and restarts.
 */
#ifndef WALRUSFS_SERVE_H
#define WALRUSFS_SERVE_H

#include "fs/process/options.h"

/* Call with one thread, and with the paths in `options` absolute. Returns the exit code. */
int serve(struct fs_options *options);

#endif
