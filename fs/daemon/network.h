/* network.h - the extension behind `walrus serve`: the TCP port, and with a node id the replicated back end. */
#ifndef WALRUSFS_NETWORK_H
#define WALRUSFS_NETWORK_H

#include "fs/daemon/extension_hooks.h"

extern const struct extension network_extension;

#endif
