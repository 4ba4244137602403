/*
 * inherited.h - the descriptors that the daemon's caller has left open.
 *
 * A daemon in the background outlives its caller. It must not keep that one's lock, a pipe whose reader waits for the
 * end, or a file on a disk that is to be unmounted. In the foreground it is part of the caller's job, and keeps them.
 */
#ifndef WALRUSFS_INHERITED_H
#define WALRUSFS_INHERITED_H

#include "fs/process/options.h"

/*
 * Closes them, except the standard ones and those that an option names as /dev/fd/N. The daemon's own descriptors
 * stay, because they have FD_CLOEXEC. Call it in the background process, before that starts any other.
 */
void inherited_close(const struct fs_options *options);

#endif
