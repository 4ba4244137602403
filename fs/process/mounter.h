/*
 * mounter.h - a process of its own that mounts, and takes the mount away at the end.
 *
 * So the daemon itself needs no right to do either: it has given up CAP_SYS_ADMIN, and is under Landlock, which forbids
 * both, before it reads the first byte of the log or of a client; and where fusermount3 does it, which is set-user-ID,
 * the daemon can do without that, too. The mounter takes single bytes, and does these two things, once each. In
 * between it starts successors (spawn.h), for which the daemon lacks the rights, too.
 * A successor inherits the socket, so one mounter serves a mount for its life.
 * If the last daemon dies, the mounter ends the mount's connection (connection.h).
 */
#ifndef WALRUSFS_MOUNTER_H
#define WALRUSFS_MOUNTER_H

#include <sys/types.h>

#include <fuse_lowlevel.h>

#include "fs/process/options.h"
#include "fs/process/spawn.h"

struct mounter {
    int fd;
    pid_t process;                         /* 0 in a successor, whose child it is not */
};

/* Gives the session the device of an existing mount. The session closes it. 0 or an errno. */
int mounter_adopt(struct fuse_session *session, int device_fd);

/*
 * The mount's max_read option, or 0. With pages over 4 KiB, a request may span more than 1 MiB so that the largest write
 * fits (fs/transport/kernel_limits.h). The kernel must then split larger reads, or they would come back short.
 */
unsigned mounter_max_read(void);

/* A session with the options that are left for libfuse. NULL after a reported failure. */
struct fuse_session *mounter_create_session(const struct fs_options *options, const struct fuse_lowlevel_ops *operations,
                                            void *context);

/*
 * Makes the process, which may do all that the caller may now, and ends with the last daemon at the latest.
 * options->guard is the mounter's from now on. 0 or an errno.
 */
int mounter_begin(struct mounter *mounter, struct fs_options *options);

/* `unmount`: the mount is still there, and its device is closed. */
void mounter_end(const struct mounter *mounter, bool unmount);

/* Has a successor started. Any thread. 0 or an errno. */
int mounter_spawn(const struct mounter *mounter, const struct spawn_fds *fds);

/* Has it mount; `session` then has the device. 0, or a sysexits code with a message reported. */
int mounter_mount(const struct mounter *mounter, struct fuse_session *session);

/* Closes the device, and has the mount taken away, lazily, unless the caller or the kernel says that it is gone. */
void mounter_unmount(const struct mounter *mounter, struct fuse_session *session, bool is_gone);

/* The same for a caller that has closed the device already. */
void mounter_unmount_closed(const struct mounter *mounter);

#endif
