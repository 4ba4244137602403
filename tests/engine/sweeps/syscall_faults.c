/* syscall_faults.c - see syscall_faults.h. */
#include "syscall_faults.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <sys/uio.h>

#include <linux/openat2.h>
#include <liburing.h>

#define NAMES_MAX 32u

static _Atomic int armed_for, armed_error;
static _Atomic uint64_t count, failing_from, failing_to, hits, sync_hits;
static _Atomic(const char *) names[NAMES_MAX];

void syscall_faults_arm(enum syscall_faults_of what, uint64_t nth, int error, bool for_good)
{
    atomic_store(&failing_to, 0);
    atomic_store(&count, 0);
    atomic_store(&hits, 0);
    atomic_store(&sync_hits, 0);
    atomic_store(&armed_for, (int)what);
    atomic_store(&armed_error, error);
    atomic_store(&failing_from, nth);
    atomic_store(&failing_to, nth == 0 ? 0 : for_good ? UINT64_MAX : nth);
}

uint64_t syscall_faults_disarm(void)
{
    atomic_store(&failing_to, 0);
    return atomic_load(&count);
}

bool syscall_faults_hit(void)
{
    return atomic_load(&hits) > 0;
}

bool syscall_faults_hit_sync(void)
{
    return atomic_load(&sync_hits) > 0;
}

unsigned syscall_faults_names(char *text, unsigned size)
{
    unsigned known = 0;
    text[0] = '\0';
    for (; known < NAMES_MAX && atomic_load(&names[known]); known++)
        snprintf(text + strlen(text), size - strlen(text), "%s ", atomic_load(&names[known]));
    return known;
}

static void note_name(const char *name)
{
    for (unsigned i = 0; i < NAMES_MAX; i++) {
        const char *nobody = NULL;
        if (atomic_compare_exchange_strong(&names[i], &nobody, name) || strcmp(nobody, name) == 0)
            return;
    }
}

/* Whether this one, which counts, is to fail. */
static bool is_due(const char *name)
{
    uint64_t number = atomic_fetch_add(&count, 1) + 1;
    if (number < atomic_load(&failing_from) || number > atomic_load(&failing_to))
        return false;
    atomic_fetch_add(&hits, 1);
    note_name(name);
    return true;
}

enum call_kind { LOOKS = 0, MAKES_DESCRIPTOR = 1 << 0, NEEDS_ROOM = 1 << 1 };

/* errno is set then. */
static bool call_fails(const char *name, unsigned kind)
{
    int what = atomic_load(&armed_for);
    if (what != FAULTS_OF_CALLS && !(what == FAULTS_OF_DESCRIPTORS && (kind & MAKES_DESCRIPTOR)) &&
        !(what == FAULTS_OF_ROOM && (kind & NEEDS_ROOM)))
        return false;
    if (!is_due(name))
        return false;
    errno = atomic_load(&armed_error);
    return true;
}

/* How much of `size` bytes the call is asked for. */
static size_t shortened(const char *name, size_t size)
{
    return size > 1 && atomic_load(&armed_for) == FAULTS_OF_TRANSFERS && is_due(name) ? size / 2 : size;
}

static unsigned kind_of_open(uint64_t flags)
{
    return MAKES_DESCRIPTOR | (flags & O_CREAT ? NEEDS_ROOM : LOOKS);
}

/* ---- the calls ---- */

#define WRAPPED(type, name, ...)                                                                                       \
    type __real_##name(__VA_ARGS__);                                                                                   \
    type __wrap_##name(__VA_ARGS__);                                                                                   \
    type __wrap_##name(__VA_ARGS__)

WRAPPED(ssize_t, pread64, int fd, void *buffer, size_t size, off_t offset)
{
    return call_fails("pread", LOOKS) ? -1 : __real_pread64(fd, buffer, shortened("pread", size), offset);
}

WRAPPED(ssize_t, pwrite64, int fd, const void *buffer, size_t size, off_t offset)
{
    return call_fails("pwrite", NEEDS_ROOM) ? -1 : __real_pwrite64(fd, buffer, shortened("pwrite", size), offset);
}

/* The first part only, when there is to be less: the others are left out. */
static int fewer_parts(const char *name, const struct iovec *iov, int iov_count)
{
    size_t parts = shortened(name, (size_t)iov_count);
    (void)iov;
    return (int)parts;
}

WRAPPED(ssize_t, pwritev64, int fd, const struct iovec *iov, int iov_count, off_t offset)
{
    return call_fails("pwritev", NEEDS_ROOM)
               ? -1
               : __real_pwritev64(fd, iov, fewer_parts("pwritev", iov, iov_count), offset);
}

WRAPPED(ssize_t, pwritev64v2, int fd, const struct iovec *iov, int iov_count, off_t offset, int flags)
{
    return call_fails("pwritev2", NEEDS_ROOM) ? -1 : __real_pwritev64v2(fd, iov, iov_count, offset, flags);
}

WRAPPED(int, fdatasync, int fd)
{
    (void)fd;
    if (!call_fails("fdatasync", NEEDS_ROOM))
        return 0;
    atomic_fetch_add(&sync_hits, 1);
    return -1;
}

WRAPPED(int, fsync, int fd)
{
    (void)fd;
    if (!call_fails("fsync", NEEDS_ROOM))
        return 0;
    atomic_fetch_add(&sync_hits, 1);
    return -1;
}

WRAPPED(int, fallocate64, int fd, int mode, off_t offset, off_t length)
{
    return call_fails("fallocate", NEEDS_ROOM) ? -1 : __real_fallocate64(fd, mode, offset, length);
}

WRAPPED(int, ftruncate64, int fd, off_t length)
{
    return call_fails("ftruncate", NEEDS_ROOM) ? -1 : __real_ftruncate64(fd, length);
}

WRAPPED(int, fstat64, int fd, struct stat *st)
{
    return call_fails("fstat", LOOKS) ? -1 : __real_fstat64(fd, st);
}

WRAPPED(off_t, lseek64, int fd, off_t offset, int whence)
{
    return call_fails("lseek", LOOKS) ? -1 : __real_lseek64(fd, offset, whence);
}

WRAPPED(int, renameat, int from_fd, const char *from, int to_fd, const char *to)
{
    return call_fails("renameat", NEEDS_ROOM) ? -1 : __real_renameat(from_fd, from, to_fd, to);
}

WRAPPED(int, unlinkat, int fd, const char *name, int flags)
{
    return call_fails("unlinkat", LOOKS) ? -1 : __real_unlinkat(fd, name, flags);
}

WRAPPED(int, mkdirat, int fd, const char *name, mode_t mode)
{
    return call_fails("mkdirat", NEEDS_ROOM) ? -1 : __real_mkdirat(fd, name, mode);
}

WRAPPED(int, flock, int fd, int operation)
{
    return call_fails("flock", LOOKS) ? -1 : __real_flock(fd, operation);
}

WRAPPED(DIR *, fdopendir, int fd)
{
    return call_fails("fdopendir", LOOKS) ? NULL : __real_fdopendir(fd);
}

WRAPPED(struct dirent *, readdir64, DIR *directory)
{
    return call_fails("readdir", LOOKS) ? NULL : __real_readdir64(directory);
}

WRAPPED(void *, mmap64, void *address, size_t length, int prot, int flags, int fd, off_t offset)
{
    return call_fails("mmap", MAKES_DESCRIPTOR) ? (void *)-1 : __real_mmap64(address, length, prot, flags, fd, offset);
}

int __real_openat64(int fd, const char *name, int flags, ...);
int __wrap_openat64(int fd, const char *name, int flags, ...);
int __wrap_openat64(int fd, const char *name, int flags, ...)
{
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = flags & O_CREAT ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    return call_fails("openat", kind_of_open((unsigned)flags)) ? -1 : __real_openat64(fd, name, flags, mode);
}

/* openat2, the engine's own pwrite, and io_uring_register: four arguments each. */
long __real_syscall(long number, ...);
long __wrap_syscall(long number, ...);
long __wrap_syscall(long number, ...)
{
    long a[4];
    va_list arguments;
    va_start(arguments, number);
    for (unsigned i = 0; i < 4; i++)
        a[i] = va_arg(arguments, long);
    va_end(arguments);
    if (number == SYS_openat2 && call_fails("openat2", kind_of_open(((const struct open_how *)a[2])->flags)))
        return -1;
    if (number == SYS_pwrite64) {
        if (call_fails("pwrite", NEEDS_ROOM))
            return -1;
        a[2] = (long)shortened("pwrite", (size_t)a[2]);
    }
    return __real_syscall(number, a[0], a[1], a[2], a[3]);
}

/* ---- io_uring ---- */

WRAPPED(int, io_uring_queue_init, unsigned entries, struct io_uring *ring, unsigned flags)
{
    return call_fails("io_uring_setup", MAKES_DESCRIPTOR) ? -atomic_load(&armed_error)
                                                          : __real_io_uring_queue_init(entries, ring, flags);
}

/* Only what stands there already: what comes later is another call's. */
static void falsify_completions(struct io_uring *ring)
{
    struct io_uring_cqe *cqe;
    unsigned head;
    io_uring_for_each_cqe(ring, head, cqe)
    {
        if (!is_due("completion"))
            continue;
        int error = atomic_load(&armed_error);
        cqe->res = error != 0 ? -error : cqe->res / 2;
    }
}

WRAPPED(int, io_uring_submit_and_wait, struct io_uring *ring, unsigned wait_nr)
{
    if (atomic_load(&armed_for) == FAULTS_OF_SUBMISSIONS && is_due("io_uring_enter"))
        return -atomic_load(&armed_error);
    int rc = __real_io_uring_submit_and_wait(ring, wait_nr);
    if (rc >= 0 && atomic_load(&armed_for) == FAULTS_OF_COMPLETIONS)
        falsify_completions(ring);
    return rc;
}
