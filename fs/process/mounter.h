/*
 * mounter.h - a process of its own that mounts, and takes the mount away at the end.
 *
 * So the daemon itself needs no right to do either: it has given up CAP_SYS_ADMIN, and is under Landlock, which forbids
 * both, before it reads the first byte of the log or of a client; and where fusermount3 does it, which is set-user-ID,
 * the daemon can do without that, too. The mounter takes single bytes, and does these two things, once each. In
 * between it gives the daemon's threads their normal priority back (colocation.h), for which the daemon lacks the
 * right, too.
 */
#ifndef WALRUSFS_MOUNTER_H
#define WALRUSFS_MOUNTER_H

#include <sys/types.h>

#include <fuse_lowlevel.h>

#include "fs/process/options.h"

struct mounter {
    int fd;
    pid_t process;
    void (*restore_threads)(pid_t daemon); /* gives a process's threads their normal priority back */
};

/*
 * Makes the process, which may do all that the caller may now, and ends with it at the latest. options->guard is the
 * mounter's from now on. 0 or an errno.
 */
int mounter_begin(struct mounter *mounter, struct fs_options *options, struct fuse_session *session,
                  void (*restore_threads)(pid_t daemon));

void mounter_end(const struct mounter *mounter);

/* Has it mount; `session` then has the device. 0, or a sysexits code with a message reported. */
int mounter_mount(const struct mounter *mounter, struct fuse_session *session);

/* A colocation_restorer, whose context is the mounter. Between mounting and unmounting, by one thread at a time. */
bool mounter_restore_threads(void *context);

/* Closes the device, and has the mount taken away, lazily, unless it is gone already. */
void mounter_unmount(const struct mounter *mounter, struct fuse_session *session);

#endif
