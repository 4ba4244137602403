/* disk_space.h - the free space of a file system, for reports. */
#ifndef WALRUS_SERVICE_DISK_SPACE_H
#define WALRUS_SERVICE_DISK_SPACE_H

#include <stdint.h>
#include <sys/statvfs.h>

/* Call it after statvfs(2). While XFS refuses an allocation, its counts of free blocks can be negative. */
static inline void disk_space_correct(struct statvfs *disk)
{
    if (disk->f_bfree > INT64_MAX)
        disk->f_bfree = 0;
    if (disk->f_bavail > INT64_MAX)
        disk->f_bavail = 0;
}

#endif
