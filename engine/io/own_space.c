#include "io/own_space.h"

#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#define EXTENTS_AT_ONCE 32U
#define SIGNATURE_NAME "user.walrus.inode"

bool own_space_is_shared(int fd, uint64_t from, uint64_t to)
{
    union {
        struct fiemap map;
        uint8_t bytes[sizeof(struct fiemap) + EXTENTS_AT_ONCE * sizeof(struct fiemap_extent)];
    } request = {.bytes = {0}};
    struct fiemap *map = &request.map;

    for (map->fm_start = from; map->fm_start < to;) {
        map->fm_length = to - map->fm_start;
        map->fm_extent_count = EXTENTS_AT_ONCE;
        if (ioctl(fd, FS_IOC_FIEMAP, map) < 0)
            return false;
        for (uint32_t i = 0; i < map->fm_mapped_extents; i++) {
            if (map->fm_extents[i].fe_flags & FIEMAP_EXTENT_SHARED)
                return true;
        }
        if (map->fm_mapped_extents < EXTENTS_AT_ONCE)
            return false;
        const struct fiemap_extent *last = &map->fm_extents[EXTENTS_AT_ONCE - 1];
        map->fm_start = last->fe_logical + last->fe_length;
    }
    return false;
}

static bool shares_blocks(int fd)
{
    return own_space_is_shared(fd, 0, FIEMAP_MAX_OFFSET);
}

bool own_space_check(int fd)
{
    struct stat file;

    return fstat(fd, &file) == 0 && file.st_blocks * S_BLKSIZE >= file.st_size && !shares_blocks(fd);
}

/* It looks first, because fallocate(2) changes the file's time and writes to the file system's journal. */
void own_space_take(int fd)
{
    struct stat file;

    if (fstat(fd, &file) < 0 || file.st_size == 0)
        return;
    if (file.st_blocks * S_BLKSIZE < file.st_size)
        (void)fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, file.st_size);
    if (shares_blocks(fd))
        (void)fallocate(fd, FALLOC_FL_UNSHARE_RANGE | FALLOC_FL_KEEP_SIZE, 0, file.st_size);
}

struct signature {
    uint64_t inode;
    uint64_t generation;
};

static struct signature signature_of(int fd)
{
    struct stat file = {0};
    struct signature signature = {0};

    (void)fstat(fd, &file);
    (void)ioctl(fd, FS_IOC_GETVERSION, &signature.generation);
    signature.inode = file.st_ino;
    return signature;
}

void own_space_sign(int fd)
{
    const struct signature signature = signature_of(fd);

    (void)fsetxattr(fd, SIGNATURE_NAME, &signature, sizeof(signature), 0);
}

bool own_space_is_signed(int fd)
{
    const struct signature own = signature_of(fd);
    struct signature stored;

    return fgetxattr(fd, SIGNATURE_NAME, &stored, sizeof(stored)) == sizeof(stored) &&
           memcmp(&stored, &own, sizeof(own)) == 0;
}
