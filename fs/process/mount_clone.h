/*
 * mount_clone.h - a second mount of the daemon's file system, which is attached nowhere.
 *
 * Any system call on a path makes its mount busy, so that an unmount fails meanwhile. A call through the clone reaches
 * the same inodes, but makes only the clone busy. The clone keeps the file system alive, and with it the daemon, so
 * its holder must close it after the unmount.
 */
#ifndef WALRUSFS_MOUNT_CLONE_H
#define WALRUSFS_MOUNT_CLONE_H

#include <sys/types.h>

/*
 * Returns a descriptor of the root of a writable clone, or -1. It needs Linux 5.2, and CAP_SYS_ADMIN or the right to
 * create a user namespace. The mount at `mountpoint` must have `device`. It sends the daemon no request. Call it while
 * the process has one thread.
 */
int mount_clone_open(const char *mountpoint, dev_t device);

#endif
