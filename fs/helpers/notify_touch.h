/*
 * notify_touch.h - sets the mtime of files, inside the process of notify_process.h.
 *
 * The call needs the inode's lock, which the kernel holds throughout a write or an fsync(2). On a slow disk or a full
 * topic those take any time. So threads make the calls, and a file that has to wait holds up no other.
 */
#ifndef WALRUSFS_NOTIFY_TOUCH_H
#define WALRUSFS_NOTIFY_TOUCH_H

/*
 * Touches `path` below `root_fd`, and closes that descriptor. Returns 0 or an errno. EINPROGRESS: the touch takes long
 * and goes on. If it is then not permitted, a later call reports that.
 *
 * Only one thread may call this, and only after it has entered the sandbox, which the other threads inherit.
 */
int notify_touch(int root_fd, const char *path);

#endif
