/*
 * connection.h - ends the kernel's connection of a mount whose daemon was killed.
 *
 * The kernel does that by itself when the device is closed. But a notification that waits for an unanswered request
 * keeps the device open (fs/revive/notice_process.h), and every caller of the mount would then hang.
 */
#ifndef WALRUSFS_CONNECTION_H
#define WALRUSFS_CONNECTION_H

/*
 * Call it right after the mount. The descriptor stays with that connection, whatever is mounted there later. -1 if the
 * caller may neither mount fusectl nor finds it at /sys/fs/fuse/connections.
 */
int connection_open(const char *mountpoint);

/* Fails all requests, now and later. The mount stays. It does nothing for -1, or if the connection has ended. */
void connection_abort(int connection);

#endif
