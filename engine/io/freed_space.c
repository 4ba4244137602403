#include "io/freed_space.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/bytes.h"
#include "io/fd_state.h"

#define UUID_TEXT_BYTES 37
#define NEGATIVE_TRIES 5
#define NEGATIVE_PAUSE_US 100

/* The room on a file system that reports no size, such as ramfs. Callers can still add to it. */
static constexpr uint64_t UNLIMITED_BYTES = UINT64_C(1) << 56;

static void format_uuid(const uint8_t uuid[BTRFS_FSID_SIZE], char text[UUID_TEXT_BYTES])
{
    for (size_t i = 0; i < BTRFS_FSID_SIZE; i++) {
        bool begins_part = i == 4 || i == 6 || i == 8 || i == 10;
        text += snprintf(text, sizeof("-00"), "%s%02x", begins_part ? "-" : "", uuid[i]);
    }
}

/* Opens an entry of this btrfs in sysfs. Returns -1 on other file systems too. */
static int open_in_sysfs(int fd, const char *name)
{
    struct statfs system;
    struct btrfs_ioctl_fs_info_args info = {0};
    if (fstatfs(fd, &system) < 0 || (uint32_t)system.f_type != BTRFS_SUPER_MAGIC ||
        ioctl(fd, BTRFS_IOC_FS_INFO, &info) < 0)
        return -1;
    char uuid[UUID_TEXT_BYTES];
    char path[128];
    format_uuid(info.fsid, uuid);
    (void)snprintf(path, sizeof(path), "/sys/fs/btrfs/%s/%s", uuid, name);
    return open(path, O_RDONLY | O_CLOEXEC);
}

/* What btrfs has allocated for data, but not yet booked. It is 0 on other file systems, and without sysfs. */
static uint64_t unbooked_bytes(int fd)
{
    char number[32] = "";
    int counter_fd = open_in_sysfs(fd, "allocation/data/bytes_reserved");
    if (counter_fd < 0)
        return 0;
    (void)!read(counter_fd, number, sizeof(number) - 1);
    close(counter_fd);
    return strtoull(number, NULL, 10);
}

/*
 * While XFS refuses an allocation, its count of free blocks can be negative. That may be a large allocation on a disk
 * with room, and a wrong 0 would free undo data. So only a count that stays negative means a full disk.
 */
static int measure_shown(int fd, uint64_t *bytes)
{
    *bytes = 0;
    for (unsigned i = 0; i < NEGATIVE_TRIES; i++) {
        struct statvfs status;
        if (fstatvfs(fd, &status) < 0)
            return -errno;
        if (status.f_bavail <= INT64_MAX) {
            const bool has_size = status.f_blocks > 0 || status.f_bavail > 0;
            *bytes = has_size ? (uint64_t)status.f_bavail * status.f_frsize : UNLIMITED_BYTES;
            break;
        }
        (void)usleep(NEGATIVE_PAUSE_US);
    }
    return 0;
}

/* In this order, space that is booked meanwhile is counted twice, and never missed. */
int freed_space_measure(int fd, uint64_t *bytes)
{
    uint64_t shown = 0;
    uint64_t unbooked = unbooked_bytes(fd);
    int rc = measure_shown(fd, &shown);
    if (rc < 0)
        return rc;
    *bytes = shown - min_u64(shown, unbooked);
    return 0;
}

/* Only a real directory copies on write. Unlike syncfs(2), a commit does not write out the data of other programs. */
void freed_space_await(struct io *directory)
{
    __u64 transaction = 0;
    if (!directory->copies_on_write)
        return;
    int fd = ((struct io_fd *)directory)->directory_fd;
    if (ioctl(fd, BTRFS_IOC_START_SYNC, &transaction) == 0)
        (void)ioctl(fd, BTRFS_IOC_WAIT_SYNC, &transaction);
}

bool freed_space_has_quotas(struct io *directory)
{
    int fd = directory->copies_on_write ? open_in_sysfs(((struct io_fd *)directory)->directory_fd, "qgroups") : -1;
    if (fd >= 0)
        close(fd);
    return fd >= 0;
}
