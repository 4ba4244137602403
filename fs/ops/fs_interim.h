/*
 * fs_interim.h - looks after the callers of a remote mount while its revived daemon waits for a node.
 *
 * Open files cannot be restored without a node. Callers must still be able to end their wait, by a signal or by
 * remote_timeout, as they can while a running daemon has no node. So a thread reads requests into the ledger, where
 * the revival finds them as if the dead daemon had not started them, and fails those whose callers give up.
 * It answers a stat of the mount point itself, because systemd would wait for that.
 */
#ifndef WALRUSFS_FS_INTERIM_H
#define WALRUSFS_FS_INTERIM_H

#include <stdint.h>

struct interim;

/* After pending_attach(). `timeout_ms` 0: calls wait. NULL without memory or a thread; callers then only wait. */
struct interim *interim_start(int device_fd, const char *mountpoint, uint64_t timeout_ms);

/* Before the state is restored. NULL is allowed. */
void interim_stop(struct interim *interim);

#endif
