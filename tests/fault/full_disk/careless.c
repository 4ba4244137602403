/*
 * careless.c - the controls of run.py, for LD_PRELOAD. Each build has one mistake that the rig must find.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(name) *)dlsym(RTLD_NEXT, #name))

#ifdef HOLES_STAY
/* The bytes read as zeros, but keep their space. */
int fallocate64(int fd, int mode, off64_t offset, off64_t length)
{
    if (mode & FALLOC_FL_PUNCH_HOLE)
        mode = FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE;
    return REAL(fallocate64)(fd, mode, offset, length);
}
#endif

#ifdef ANSWERS_DROPPED
#define FULL_BLOCKS 256

static bool is_queue_file_on_full_disk(int fd)
{
    char link[32];
    char path[PATH_MAX] = "";
    struct statvfs disk;
    (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof(path) - 1) < 0 || strstr(path, "/queue.state") == NULL)
        return false;
    return fstatvfs(fd, &disk) == 0 && disk.f_bavail < FULL_BLOCKS;
}

/* The engine writes a single piece with this call. */
long syscall(long number, ...)
{
    long words[6];
    va_list arguments;
    va_start(arguments, number);
    for (int i = 0; i < 6; i++)
        words[i] = va_arg(arguments, long);
    va_end(arguments);
    if (number == SYS_pwrite64 && is_queue_file_on_full_disk((int)words[0]))
        return words[2];
    return REAL(syscall)(number, words[0], words[1], words[2], words[3], words[4], words[5]);
}
#endif
