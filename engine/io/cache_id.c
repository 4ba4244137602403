#include "io/cache_id.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#define SYSFS_PATH_BYTES (NAME_MAX + 32)
#define FNV_PRIME UINT64_C(0x100000001b3)

#ifndef MFD_NOEXEC_SEAL
#define MFD_NOEXEC_SEAL 8U
#endif

/*
 * The random id that the kernel draws when it starts. LXC and systemd-nspawn cover the kernel's file with one of their
 * own, which changes at each start of the container. That id says nothing about the page cache.
 */
static bool read_boot_id(char text[BOOT_ID_BYTES])
{
    struct statfs system;
    int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_kernels = fstatfs(fd, &system) == 0 && system.f_type == PROC_SUPER_MAGIC;
    bool is_whole = is_kernels && read(fd, text, BOOT_ID_BYTES) == BOOT_ID_BYTES;
    close(fd);
    return is_whole;
}

static bool hash_boot_id(uint64_t *hash)
{
    char text[BOOT_ID_BYTES];
    if (!read_boot_id(text))
        return false;
    *hash = 0;
    for (size_t i = 0; i < sizeof(text); i++)
        *hash = (*hash ^ (unsigned char)text[i]) * FNV_PRIME;
    return true;
}

/*
 * All memfds live on one tmpfs, which the kernel mounts when it starts, and which no container can cover. From Linux
 * 5.13 on, that tmpfs has a random id. Returns it, or 0.
 */
static uint64_t read_memory_id(void)
{
    struct statfs system;
    int fd = memfd_create("walrus-boot", MFD_CLOEXEC | MFD_NOEXEC_SEAL);
    if (fd < 0 && errno == EINVAL) /* before Linux 6.3 */
        fd = memfd_create("walrus-boot", MFD_CLOEXEC);
    if (fd < 0)
        return 0;
    bool is_tmpfs = fstatfs(fd, &system) == 0 && system.f_type == TMPFS_MAGIC;
    close(fd);
    if (!is_tmpfs)
        return 0;
    const uint32_t low = (uint32_t)system.f_fsid.__val[0];
    const uint32_t high = (uint32_t)system.f_fsid.__val[1];
    return high != 0 ? (uint64_t)high << 32 | low : 0; /* an id that is only a device number has no high half */
}

void cache_id_name_boot(char name[BOOT_ID_BYTES + 1])
{
    memset(name, 0, BOOT_ID_BYTES + 1);
    if (read_boot_id(name))
        return;
    const uint64_t memory_id = read_memory_id();
    name[0] = '\0';
    if (memory_id != 0)
        (void)snprintf(name, BOOT_ID_BYTES + 1, "tmpfs-%016" PRIx64, memory_id);
}

static bool path_by_device(int fd, const char *type, char path[SYSFS_PATH_BYTES])
{
    char target[PATH_MAX];
    struct stat status;
    if (fstat(fd, &status) != 0)
        return false;
    (void)snprintf(path, SYSFS_PATH_BYTES, "/sys/dev/block/%u:%u", major(status.st_dev), minor(status.st_dev));
    ssize_t length = readlink(path, target, sizeof(target) - 1);
    if (length <= 0)
        return false;
    target[length] = '\0';
    const char *name = strrchr(target, '/');
    return name && snprintf(path, SYSFS_PATH_BYTES, "/sys/fs/%s%s", type, name) < SYSFS_PATH_BYTES;
}

static bool path_by_uuid(int fd, char path[SYSFS_PATH_BYTES])
{
    struct btrfs_ioctl_fs_info_args info = {0};
    if (ioctl(fd, BTRFS_IOC_FS_INFO, &info) != 0)
        return false;
    int length = snprintf(path, SYSFS_PATH_BYTES, "/sys/fs/btrfs/");
    for (unsigned i = 0; i < BTRFS_FSID_SIZE; i++) {
        bool has_dash = i == 4 || i == 6 || i == 8 || i == 10;
        length += snprintf(path + length, SYSFS_PATH_BYTES - (size_t)length, has_dash ? "-%02x" : "%02x", info.fsid[i]);
    }
    return true;
}

/* These file systems create a directory in /sys/fs when they are mounted, and remove it with their last mount. */
static bool find_sysfs_path(int fd, uint32_t type, char path[SYSFS_PATH_BYTES])
{
    switch (type) {
    case EXT4_SUPER_MAGIC:
        return path_by_device(fd, "ext4", path);
    case XFS_SUPER_MAGIC:
        return path_by_device(fd, "xfs", path);
    case F2FS_SUPER_MAGIC:
        return path_by_device(fd, "f2fs", path);
    case BTRFS_SUPER_MAGIC:
        return path_by_uuid(fd, path);
    default:
        return false;
    }
}

/* sysfs counts its inode numbers upwards, so the directory of a later mount has another one. */
static bool find_mount_number(int fd, uint64_t *number)
{
    char path[SYSFS_PATH_BYTES];
    struct stat directory;
    struct statfs system;
    *number = 0;
    if (fstatfs(fd, &system) != 0)
        return false;
    if (system.f_type == TMPFS_MAGIC) /* its files do not outlive its cache */
        return true;
    if (!find_sysfs_path(fd, (uint32_t)system.f_type, path) || stat(path, &directory) != 0)
        return false;
    *number = directory.st_ino;
    return true;
}

uint64_t cache_id_of(int fd)
{
    uint64_t boot_hash = 0;
    uint64_t mount_number = 0;
    if (!hash_boot_id(&boot_hash) || !find_mount_number(fd, &mount_number))
        return 0;
    return boot_hash ^ mount_number;
}

uint32_t cache_tag_of(int fd)
{
    uint64_t mount_number = 0;
    const uint64_t memory_id = read_memory_id();
    if (memory_id == 0 || !find_mount_number(fd, &mount_number))
        return 0;
    return (uint32_t)(memory_id ^ mount_number);
}
