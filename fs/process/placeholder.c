#include "fs/process/placeholder.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/host/mount_table.h"

#ifndef MOVE_MOUNT_BENEATH
#define MOVE_MOUNT_BENEATH 0x200
#endif

/* A mount that is attached nowhere yet, or -1. */
static int create_empty_mount(void)
{
    int context = fsopen("tmpfs", FSOPEN_CLOEXEC);
    if (context < 0)
        return -1;
    bool created = fsconfig(context, FSCONFIG_CMD_CREATE, NULL, NULL, 0) == 0;
    int mount_fd = created ? fsmount(context, FSMOUNT_CLOEXEC, MOUNT_ATTR_RDONLY) : -1;
    close(context);
    return mount_fd;
}

static bool attach(int mount_fd, const char *mountpoint, unsigned flags)
{
    return move_mount(mount_fd, "", AT_FDCWD, mountpoint, MOVE_MOUNT_F_EMPTY_PATH | flags) == 0;
}

static void remove_top(const char *mountpoint)
{
    (void)umount2(mountpoint, MNT_DETACH | UMOUNT_NOFOLLOW);
}

static bool is_visible(int mount_fd, const char *mountpoint)
{
    struct stat ours;
    struct stat top;
    return fstat(mount_fd, &ours) == 0 && stat(mountpoint, &top) == 0 && ours.st_dev == top.st_dev;
}

bool placeholder_begin(const char *mountpoint)
{
    struct mount_entry dead;
    /* A daemon that was told to end may have unmounted by now. */
    int mount_fd = mount_table_find(mountpoint, &dead) && dead.is_walrus ? create_empty_mount() : -1;
    if (mount_fd < 0)
        return false;
    if (attach(mount_fd, mountpoint, MOVE_MOUNT_BENEATH) && !is_visible(mount_fd, mountpoint))
        remove_top(mountpoint);
    bool stands = is_visible(mount_fd, mountpoint);
    close(mount_fd);
    return stands;
}

int placeholder_end(const char *mountpoint, bool is_covered)
{
    if (!is_covered) {
        remove_top(mountpoint);
        return 0;
    }
    /* A covered mount cannot be removed. So a copy of the new mount goes beneath it, and both above are removed. */
    int copy = open_tree(AT_FDCWD, mountpoint, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_SYMLINK_NOFOLLOW);
    int status = copy < 0 ? errno : 0;
    remove_top(mountpoint);
    bool is_beneath = copy >= 0 && attach(copy, mountpoint, MOVE_MOUNT_BENEATH);
    remove_top(mountpoint);
    if (copy >= 0 && !is_beneath && !attach(copy, mountpoint, 0))
        status = errno;
    if (copy >= 0)
        close(copy);
    return status;
}
