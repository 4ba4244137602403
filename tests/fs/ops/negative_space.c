/* A library for LD_PRELOAD. Every disk reports negative free space, as XFS can while it refuses an allocation. */
#include <dlfcn.h>
#include <sys/statvfs.h>

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): those of the C library are reserved
__attribute__((visibility("default"))) int fstatvfs64(int fd, struct statvfs64 *disk)
{
    int rc = ((__typeof__(fstatvfs64) *)dlsym(RTLD_NEXT, "fstatvfs64"))(fd, disk);
    if (rc == 0)
        disk->f_bfree = disk->f_bavail = (fsblkcnt_t)-32;
    return rc;
}
