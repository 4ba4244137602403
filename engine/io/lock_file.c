#include "io/lock_file.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <utlist.h>

#define LOCK_RETRY_MS 10

unsigned lock_file_births;

/* ---- forked children ---- */

static pthread_mutex_t locks_lock = PTHREAD_MUTEX_INITIALIZER;
static struct lock_file *locks; /* of those that this process has */
static pthread_once_t handlers_once = PTHREAD_ONCE_INIT;

static void before_fork(void)
{
    pthread_mutex_lock(&locks_lock);
}

static void in_parent(void)
{
    pthread_mutex_unlock(&locks_lock);
}

static void in_child(void)
{
    struct lock_file *lock;
    lock_file_births += locks != NULL;
    DL_FOREACH(locks, lock)
    {
        close(lock->fd);
        lock->fd = -1;
    }
    locks = NULL;
    pthread_mutex_unlock(&locks_lock);
}

/* Without memory for it children keep the lock, as they would anyway. */
static void add_handlers(void)
{
    (void)pthread_atfork(before_fork, in_parent, in_child);
}

/* ---- the lock ---- */

void lock_file_read_holder(int fd, char *holder, size_t holder_size)
{
    ssize_t n = pread(fd, holder, holder_size - 1, 0);
    holder[n > 0 ? n : 0] = '\0';
    holder[strcspn(holder, "\n")] = '\0';
    if (holder[0] == '\0')
        snprintf(holder, holder_size, "another process");
}

static const int *imported; /* guarded by locks_lock */
static size_t imported_count;

int lock_file_export(int *fds, size_t capacity)
{
    int rc = 0;
    size_t count = 0;
    pthread_mutex_lock(&locks_lock);
    for (struct lock_file *lock = locks; lock && rc == 0; lock = lock->next) {
        int fd = count < capacity ? fcntl(lock->fd, F_DUPFD_CLOEXEC, 0) : -1;
        if (fd < 0) {
            rc = count < capacity ? -errno : -ERANGE;
        } else {
            fds[count++] = fd;
            lock->shared = true;
        }
    }
    pthread_mutex_unlock(&locks_lock);
    while (rc < 0 && count > 0)
        close(fds[--count]);
    return rc < 0 ? rc : (int)count;
}

void lock_file_import(const int *fds, size_t count)
{
    pthread_mutex_lock(&locks_lock);
    imported = fds;
    imported_count = count;
    pthread_mutex_unlock(&locks_lock);
}

/* Makes `fd` a copy of the imported descriptor of the same file, if there is one. */
static bool adopt_locked(int fd)
{
    struct stat own, other;
    for (size_t i = 0; i < imported_count; i++)
        if (fstat(fd, &own) == 0 && fstat(imported[i], &other) == 0 && own.st_dev == other.st_dev &&
            own.st_ino == other.st_ino)
            return dup3(imported[i], fd, O_CLOEXEC) == fd;
    return false;
}

static void add(struct lock_file *lock, int fd)
{
    pthread_once(&handlers_once, add_handlers);
    pthread_mutex_lock(&locks_lock);
    lock->fd = fd;
    lock->shared = adopt_locked(fd);
    DL_APPEND(locks, lock);
    pthread_mutex_unlock(&locks_lock);
}

static void take_out(struct lock_file *lock)
{
    pthread_mutex_lock(&locks_lock);
    DL_DELETE(locks, lock);
    pthread_mutex_unlock(&locks_lock);
    close(lock->fd);
    lock->fd = -1;
}

int lock_file_take(struct lock_file *lock, int fd, uint32_t wait_ms, char *holder, size_t holder_size)
{
    int rc = 0;
    uint32_t waited_ms = 0;
    add(lock, fd); /* before it is locked: a child that is born meanwhile would have it, too */
    while (rc == 0 && flock(fd, LOCK_EX | LOCK_NB) < 0) {
        if (errno == EINTR)
            continue;
        if (errno != EWOULDBLOCK) {
            rc = -errno;
        } else if (waited_ms >= wait_ms) {
            lock_file_read_holder(fd, holder, holder_size);
            rc = -EBUSY;
        } else {
            /* The kernel ends a killed holder's io_uring, and with it the last use of its files, a little later. */
            nanosleep(&(struct timespec){.tv_nsec = LOCK_RETRY_MS * 1000000L}, NULL);
            waited_ms += LOCK_RETRY_MS;
        }
    }
    if (rc < 0)
        take_out(lock);
    return rc;
}

void lock_file_release(struct lock_file *lock)
{
    if (lock->fd < 0)
        return;
    /* Not left to close(2): a child that was born by other means than fork(3) may have the descriptor, too. */
    if (!lock->shared)
        (void)flock(lock->fd, LOCK_UN);
    take_out(lock);
}
