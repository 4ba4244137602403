#include "fs/process/connection.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

/* A mount of its own also works in a container, and keeps none of the system's mounts busy. */
static int open_connections(void)
{
    int mount_fd = -1;
    int context = fsopen("fusectl", FSOPEN_CLOEXEC);
    if (context >= 0 && fsconfig(context, FSCONFIG_CMD_CREATE, NULL, NULL, 0) == 0)
        mount_fd = fsmount(context, FSMOUNT_CLOEXEC, 0);
    if (context >= 0)
        close(context);
    return mount_fd >= 0 ? mount_fd : open("/sys/fs/fuse/connections", O_PATH | O_DIRECTORY | O_CLOEXEC);
}

int connection_open(const char *mountpoint)
{
    struct statx root;
    char name[32];
    /* No daemon answers yet, so the kernel must not ask. */
    if (statx(AT_FDCWD, mountpoint, AT_STATX_DONT_SYNC, 0, &root) != 0 || root.stx_dev_major != 0)
        return -1;
    int folder_fd = open_connections();
    if (folder_fd < 0)
        return -1;
    (void)snprintf(name, sizeof name, "%u/abort", root.stx_dev_minor);
    int connection = openat(folder_fd, name, O_WRONLY | O_CLOEXEC);
    close(folder_fd);
    return connection;
}

void connection_abort(int connection)
{
    if (connection >= 0)
        (void)!write(connection, "1", 1);
}
