/*
 * mount_clone.h - a second mount of the daemon's file system, which is attached nowhere.
 *
 * Any system call on a path makes its mount busy, so that an unmount fails meanwhile. A call through the clone reaches
 * the same inodes, but makes only the clone busy. The clone keeps the file system alive, and with it the daemon, so
 * its holder must close it after the unmount.
 *
 * The clone is kept as a message in a socket. With a descriptor of its own, the holder would show in fuser(1) and
 * lsof(8) as a user of the mount for ever.
 */
#ifndef WALRUSFS_MOUNT_CLONE_H
#define WALRUSFS_MOUNT_CLONE_H

#include <sys/types.h>

/*
 * Returns the socket for a writable clone, or -1. A clone needs Linux 5.2, and CAP_SYS_ADMIN or the right to create a
 * user namespace. The mount at `mountpoint` must have `device`. It sends the daemon no request. Call it while the
 * process has one thread.
 */
int mount_clone_create(const char *mountpoint, dev_t device);

/* Returns a new descriptor of the clone's root, or -1 if the socket has no clone. */
int mount_clone_open_root(int clone_fd);

#endif
