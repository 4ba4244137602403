/* remote.h - the extension that mounts a log of another machine: walrusfs walrus://HOST:PORT MOUNTPOINT. */
#ifndef WALRUSFS_REMOTE_H
#define WALRUSFS_REMOTE_H

#include "fs/extension_hooks.h"

extern const struct extension remote_extension;

#endif
