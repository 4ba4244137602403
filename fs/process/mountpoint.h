/*
 * mountpoint.h - is this a place to mount on?
 */
#ifndef WALRUSFS_MOUNTPOINT_H
#define WALRUSFS_MOUNTPOINT_H

#include <stdbool.h>

/*
 * Checks the mount point and makes *mountpoint absolute (the old text is freed). *dead: what lies there is a walrusfs
 * mount whose daemon has died, and which is to be taken away before mounting. Refuses any other dead mount, a place
 * where a walrusfs serves already, and a directory with a file to hide. Also refuses a mount point and a data
 * directory that lie in one another, and a machine without /dev/fuse, or that keeps it from us. 0, or a sysexits code
 * with a message reported.
 */
int mountpoint_prepare(char **mountpoint, const char *data_dir, bool *dead);

/* Takes the dead mount away. Until then it keeps writers out of the directory below, where they would go on unseen: so
 * this comes last, and a guard (guard.h) keeps them out meanwhile. Likewise. */
int mountpoint_take_dead_away(const char *path);

/* Right before mounting: whoever owns a directory above may have put a link in its place since. Likewise. */
int mountpoint_is_where_it_was(const char *path);

/*
 * Has the kernel make the log that is mounted there read-only, or writable; the daemon follows (mount_watch.h). 0, or a
 * sysexits code with a message reported.
 */
int mountpoint_remount(const char *mountpoint, bool read_only);

#endif
