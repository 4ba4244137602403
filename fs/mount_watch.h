/*
 * mount_watch.h - notices what the kernel does not tell the daemon of its mount:
 *
 * - It has left the tree while files of it are still open (umount -l, fusermount3 -u -z). Until the last of them is
 *   closed nothing is said, and a read that waits for an entry would keep its file open: so such reads end then.
 *   The clone of notify_process.h would keep the file system for ever, so it exists only while this watch does.
 * - It was made read-only, or writable again (mount -o remount,ro). The kernel then refuses what writes, but it takes
 *   consuming for reading.
 *
 * It goes by the mounts that the daemon sees. Where they cannot be read, or this mount is not among them, there is no
 * watch, and those reads last until a signal ends them.
 */
#ifndef WALRUSFS_MOUNT_WATCH_H
#define WALRUSFS_MOUNT_WATCH_H

#include <pthread.h>
#include <stdbool.h>
#include <sys/types.h>

struct waiting_list;

struct mount_watch {
    struct waiting_list *waitings;
    void (*on_read_only)(void *context, bool read_only);
    void *context;
    dev_t device;    /* of the mount; 0: it was not found */
    int mounts_fd;   /* readable as POLLPRI when mounts come or go */
    int stop_fds[2]; /* a pipe: closed to end the thread */
    bool started;
    pthread_t thread;
};

/* Call when `mountpoint` (absolute) is mounted, before the first request. */
void mount_watch_init(struct mount_watch *watch, const char *mountpoint);

/* True if the mount was found at first, and is gone now. Whatever is at its path then is somebody else's. */
bool mount_watch_is_unmounted(const struct mount_watch *watch);

/*
 * on_read_only() is called with what is so now, and after each change to any mount. What can fail makes a watch that
 * watches nothing.
 */
void mount_watch_start(struct mount_watch *watch, struct waiting_list *waitings,
                       void (*on_read_only)(void *context, bool read_only), void *context);
void mount_watch_stop(struct mount_watch *watch);

#endif
