/*
 * notify_process.h - a child process that makes the kernel raise IN_MODIFY on a node.
 *
 * FUSE has no message for inotify events, but setting the mtime of a file raises one. The child does that through the
 * hidden name .walrus/<node id>, which only the child can look up. It cannot be a thread of the daemon, for two
 * reasons. The sandbox drops the right to set the times of other users' files. And a thread that waits for its own
 * mount would keep a killed daemon alive. The child has a sandbox of its own (notify_sandbox.h).
 *
 * The child works through a clone of the mount (mount_clone.h), so it never makes an unmount fail. Where the system
 * allows no clone, it uses the mount itself.
 */
#ifndef WALRUSFS_NOTIFY_PROCESS_H
#define WALRUSFS_NOTIFY_PROCESS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/process/sandbox.h"

/* Once per process, while it has one thread and before the sandbox. The child exits when this process does. */
void notify_process_start(const char *mountpoint, enum sandbox_choice sandbox);

/* Call it once the file system with this device is mounted, before any touch. The child then makes its clone. */
void notify_process_attach(dev_t device);

/* Has the child close the clone, which would keep the daemon from noticing an unmount. Any thread. It does not wait. */
void notify_process_detach(void);

/* Whether a request with this pid comes from the child. */
bool notify_process_is(pid_t pid);

/*
 * Raises the event and waits for the outcome. Calls take turns. Returns 0 or an errno: ECANCELED once `stop_fd` is
 * readable, or after about `timeout_ms`. Both may be -1. EINPROGRESS: the node is busy, and gets its event later.
 */
int notify_process_touch(uint64_t node_id, int stop_fd, int timeout_ms);

/* The same for a path that starts in the mount's root, so that a watch on its directory gets the event too. */
int notify_process_touch_path(const char *path, int stop_fd);

#endif
