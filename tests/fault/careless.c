/*
 * careless.c - to be preloaded into the daemon: the controls of disk_errors.py and quota.py. Each build of it has one
 * of the mistakes that cost other logs their data.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(name) *)dlsym(RTLD_NEXT, #name))

#if defined(READ_ERROR_IS_END)
ssize_t pread64(int fd, void *buffer, size_t size, off64_t offset)
{
    ssize_t count = REAL(pread64)(fd, buffer, size, offset);
    return count < 0 && errno == EIO ? 0 : count;
}
#elif defined(SYNC_ERROR_IGNORED)
int fdatasync(int fd)
{
    (void)REAL(fdatasync)(fd);
    return 0;
}
#elif defined(QUOTA_ERROR_IGNORED)
int fallocate64(int fd, int mode, off64_t offset, off64_t length)
{
    return REAL(fallocate64)(fd, mode, offset, length) < 0 && errno != EDQUOT ? -1 : 0;
}

/* Which is how the engine writes one piece. */
long syscall(long number, ...)
{
    long a[6];
    va_list arguments;
    va_start(arguments, number);
    for (int i = 0; i < 6; i++)
        a[i] = va_arg(arguments, long);
    va_end(arguments);
    long result = REAL(syscall)(number, a[0], a[1], a[2], a[3], a[4], a[5]);
    return number == SYS_pwrite64 && result < 0 && errno == EDQUOT ? a[2] : result;
}
#endif
