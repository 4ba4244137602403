#include "fs/helpers/mount_clone.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdbool.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/process/answer.h"
#include "service/host/mount_table.h"

#define CLONE_FLAGS (OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_SYMLINK_NOFOLLOW)

static bool has_device(int fd, dev_t device)
{
    struct statx st;
    return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) == 0 &&
           makedev(st.stx_dev_major, st.stx_dev_minor) == device;
}

/* A remount makes the file system writable, but not a clone that was read-only from the start. */
static bool make_writable(int fd, const char *mountpoint)
{
    struct mount_entry mount;
    struct mount_attr writable = {.attr_clr = MOUNT_ATTR_RDONLY};
    if (mount_table_find(mountpoint, &mount) && !mount.view_is_read_only)
        return true;
    return mount_setattr(fd, "", AT_EMPTY_PATH, &writable, sizeof writable) == 0;
}

static int create(const char *mountpoint, dev_t device)
{
    int fd = open_tree(AT_FDCWD, mountpoint, CLONE_FLAGS);
    if (fd < 0 && errno == EPERM && unshare(CLONE_NEWUSER | CLONE_NEWNS) == 0)
        fd = open_tree(AT_FDCWD, mountpoint, CLONE_FLAGS);
    return fd >= 0 && has_device(fd, device) && make_writable(fd, mountpoint) ? fd : -1;
}

/* A child does the work, because a new namespace holds a copy of every mount until its last process exits. */
int mount_clone_create(const char *mountpoint, dev_t device)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return -1;
    pid_t child = fork();
    if (child == 0)
        _exit(!answer_send(ends[1], 0, create(mountpoint, device)));
    close(ends[1]);
    if (child > 0)
        (void)waitpid(child, NULL, 0);
    return ends[0];
}

int mount_clone_open_root(int clone_fd)
{
    int fd = -1;
    (void)answer_peek(clone_fd, &fd);
    return fd;
}
