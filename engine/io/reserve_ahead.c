#include "io/reserve_ahead.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdint.h>
#include <sys/vfs.h>

bool reserve_ahead_pays(int fd)
{
    struct statfs file_system;
    if (fstatfs(fd, &file_system) == 0 && (uint32_t)file_system.f_type == BTRFS_SUPER_MAGIC)
        return false;
    return fallocate(fd, 0, 0, 1) == 0 || errno != EOPNOTSUPP;
}
