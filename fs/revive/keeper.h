/*
 * keeper.h - the first process of a mount with -o revive. It keeps the FUSE device, the ledger and the log's locks
 * open, and starts a new daemon when one dies. Towards that daemon it acts as the predecessor of a restart (restart.h).
 * Towards a shell or a service manager it acts as a stand-in (stand_in.h), with a socket in place of the pipe.
 */
#ifndef WALRUSFS_KEEPER_H
#define WALRUSFS_KEEPER_H

#include "fs/process/options.h"

/*
 * Returns in a child, which becomes the daemon and has its socket to the keeper in options->keeper_fd. The calling
 * process becomes the keeper and exits with the last daemon's code. Call before any thread starts. 0 or an errno.
 */
int keeper_start(struct fs_options *options);

/*
 * For a daemon whose parent is the keeper. With -f, killing the process that the user started kills the daemon too.
 * Otherwise the daemon would go on holding the log, and a supervisor could not start another.
 */
void keeper_share_fate(const struct fs_options *options);

#endif
