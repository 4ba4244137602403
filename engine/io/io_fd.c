/*
 * io_fd.c - the backend on real files: pread, pwritev, fdatasync, and io_uring for submissions.
 *
 * Everything is opened beneath one directory descriptor, without following links, and only if it is a regular file
 * (see also hard_links.h): what somebody plants in the data directory is refused, not followed.
 */
#include "io/io_fd.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/falloc.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/bytes.h"
#include "io/ballast.h"
#include "io/freed_space.h"
#include "io/cache_id.h"
#include "io/hard_links.h"
#include "io/overwrite.h"
#include "io/own_space.h"
#include "io/reserve_ahead.h"
#include "io/zero_fill.h"

#define LARGEST_FOLIO_BYTES ((uint64_t)2 << 20)
#define XFS_NAME_BYTES (384U << 10) /* it reserves a chunk of inodes, and the splits of several trees */

static struct io_fd *of(struct io *io)
{
    return (struct io_fd *)io;
}

static int fd_of(struct io_file *file)
{
    return ((struct io_fd_file *)file)->fd;
}

static bool is_parents(struct io_file *file)
{
    return io_fd_is_parents((struct io_fd_file *)file);
}

/* Opens beneath the directory. Kernels before 5.6 lack openat2; O_NOFOLLOW on a slash-free name gives the same there.
 */
static int open_beneath(int directory_fd, const char *name, int flags, mode_t mode)
{
    struct open_how how = {
        .flags = (uint64_t)(flags | O_CLOEXEC | O_NOFOLLOW),
        .mode = flags & O_CREAT ? mode : 0,
        .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_MAGICLINKS,
    };
    int fd = (int)syscall(SYS_openat2, directory_fd, name, &how, sizeof(how));
    if (fd < 0 && (errno == ENOSYS || errno == EPERM))
        fd = openat(directory_fd, name, flags | O_CLOEXEC | O_NOFOLLOW, mode);
    if (fd < 0) /* ENXIO: a socket, or a device without a driver */
        return errno == ENXIO ? -EMEDIUMTYPE : -errno;
    return fd;
}

static int refuse_unless_plain(int directory_fd, int fd)
{
    struct stat st;
    if (fstat(fd, &st) < 0)
        return -errno;
    if (!S_ISREG(st.st_mode))
        return S_ISDIR(st.st_mode) ? -EISDIR : -EMEDIUMTYPE;
    return hard_links_check(directory_fd, &st);
}

/*
 * What root makes in somebody else's directory is that one's, who could not use the log any more otherwise. Whoever may
 * not give away keeps it (EPERM); so does root where the owner has no number (EINVAL: of another user namespace).
 */
static int give_to_owner_of(int directory_fd, int fd)
{
    struct stat directory;
    if (fstat(directory_fd, &directory) < 0)
        return -errno;
    if (directory.st_uid == geteuid() || fchown(fd, directory.st_uid, directory.st_gid) == 0)
        return 0;
    return errno == EPERM || errno == EINVAL ? 0 : -errno;
}

static int open_descriptor(struct io *io, const char *name, unsigned flags)
{
    int open_flags = (flags & IO_READ_ONLY ? O_RDONLY : O_RDWR) | O_NONBLOCK; /* a planted FIFO must not hang us */
    int directory_fd = of(io)->directory_fd;
    if ((flags & IO_CREATE) && of(io)->births != lock_file_births)
        return -ENOLCK;
    if (flags & IO_CREATE)
        open_flags |= O_CREAT | O_EXCL;
    int fd = open_beneath(directory_fd, name, open_flags, 0600);
    if (fd < 0)
        return fd;
    int rc = refuse_unless_plain(directory_fd, fd);
    if (rc == 0 && (flags & IO_CREATE))
        rc = give_to_owner_of(directory_fd, fd);
    if (rc < 0) {
        close(fd);
        if (flags & IO_CREATE)
            unlinkat(directory_fd, name, 0);
    }
    return rc < 0 ? rc : fd;
}

/* A forked child keeps no list of its files, because a thread of the parent may have held the mutex at the fork. */
int io_fd_open_file(struct io *io, const char *name, unsigned flags, struct io_fd_file *file)
{
    file->births = of(io)->births;
    file->io = of(io);
    file->may_be_replaced = io->copies_on_write && !(flags & (IO_MAPPABLE | IO_READ_ONLY));
    file->follows_copy = (flags & (IO_MAPPABLE | IO_READ_ONLY)) == IO_READ_ONLY;
    file->fails_syncs = false;
    file->holder = io_fd_is_parents(file) ? NULL : &of(io)->files;
    if (!file->holder) {
        file->fd = open_descriptor(io, name, flags);
        return file->fd < 0 ? file->fd : 0;
    }
    pthread_mutex_lock(&file->holder->mutex);
    file->fd = open_descriptor(io, name, flags);
    if (file->fd >= 0 && !held_files_add_locked(file->holder, &file->held, file->fd, name)) {
        close(file->fd);
        file->fd = -ENOMEM;
    }
    pthread_mutex_unlock(&file->holder->mutex);
    return file->fd < 0 ? file->fd : 0;
}

static int fd_open(struct io *io, const char *name, unsigned flags, struct io_file **file)
{
    struct io_fd_file *opened = malloc(sizeof(*opened));
    int rc = opened ? io_fd_open_file(io, name, flags, opened) : -ENOMEM;
    if (rc < 0) {
        free(opened);
        return rc;
    }
    opened->file.ops = &io_fd_ops;
    *file = &opened->file;
    return 0;
}

static void fd_close(struct io_file *file)
{
    struct io_fd_file *self = (struct io_fd_file *)file;
    if (!is_parents(file))
        held_files_remove(self->holder, &self->held);
    else if (self->holder)
        free(self->held.name);
    close(self->fd);
    free(file);
}

static ssize_t fd_read(struct io_file *file, void *buffer, size_t size, uint64_t offset)
{
    ssize_t n = pread(fd_of(file), buffer, size, (off_t)offset);
    return n < 0 ? -errno : n;
}

static ssize_t fd_read_cached(struct io_file *file, void *buffer, size_t size, uint64_t offset)
{
    struct iovec iov = {.iov_base = buffer, .iov_len = size};
    ssize_t n = preadv2(fd_of(file), &iov, 1, (off_t)offset, RWF_NOWAIT);
    if (n >= 0)
        return n;
    /* Not every file system knows how, nor does every kernel: then it would have to wait. */
    return errno == EOPNOTSUPP || errno == ENOSYS || errno == EINVAL ? -EAGAIN : -errno;
}

static ssize_t write_descriptor(int fd, const struct iovec *iov, int iov_count, uint64_t offset)
{
    ssize_t n;
#if defined(__LP64__)
    /* Not the library's pwrite(): that is a cancellation point, which costs some 5 % of a small append. Nobody cancels
     * threads here. */
    if (iov_count == 1)
        n = syscall(SYS_pwrite64, fd, iov->iov_base, iov->iov_len, (off_t)offset);
    else
#endif
        n = pwritev(fd, iov, iov_count, (off_t)offset);
    return n < 0 ? -errno : n;
}

static void begin_change(struct io_file *file)
{
    struct io_fd_file *self = (struct io_fd_file *)file;
    if (self->may_be_replaced)
        pthread_rwlock_rdlock(&self->io->replace_lock);
}

static ssize_t end_change(struct io_file *file, ssize_t result)
{
    struct io_fd_file *self = (struct io_fd_file *)file;
    if (self->may_be_replaced)
        pthread_rwlock_unlock(&self->io->replace_lock);
    return result;
}

static ssize_t write_once(struct io_file *file, const struct iovec *iov, int iov_count, uint64_t offset)
{
    begin_change(file);
    ssize_t n = end_change(file, write_descriptor(fd_of(file), iov, iov_count, offset));
    /* A full btrfs says this if it cannot tell at once whether it may write in place. */
    return n == -EAGAIN && ((struct io_fd_file *)file)->io->io.copies_on_write ? -ENOSPC : n;
}

static ssize_t fd_write(struct io_file *file, const struct iovec *iov, int iov_count, uint64_t offset)
{
    if (is_parents(file))
        return -ENOLCK;
    ssize_t n = write_once(file, iov, iov_count, offset);
    if (n >= 0 || !io_lacks_room((int)n))
        return n;
    const struct overwrite failed = {(struct io_fd_file *)file, iov, iov_count, offset, write_once};
    return overwrite_on_full_disk(&failed, n);
}

static int fd_submit(struct io *io, struct io_request *requests, size_t request_count)
{
    /* A single read is a pread, and waking the kernel's thread for a single write takes longer than the write
     * (measured: a batch of 256 entries takes half the time without); several go out as one submission. */
    bool alone = request_count == 1 && !requests[0].use_ring &&
                 (of(io)->uring_defers || requests[0].direction == IO_READ);
    bool is_own = of(io)->births == lock_file_births;
    if (of(io)->rings && !alone && is_own && atomic_load_explicit(&io->uring_error, memory_order_relaxed) == 0) {
        int refused = 0;
        int rc = uring_pool_submit(of(io)->rings, requests, request_count, &refused);
        if (refused != 0)
            atomic_store(&io->uring_error, refused);
        if (rc == 0)
            return 0;
    }
    return io_submit_in_turn(io, requests, request_count);
}

/* Without the flags that wait: those would take an error for themselves that a sync has to tell. */
static void fd_write_back(struct io_file *file, uint64_t offset, uint64_t length)
{
    (void)sync_file_range(fd_of(file), (off_t)offset, (off_t)length, SYNC_FILE_RANGE_WRITE);
}

static int fd_sync(struct io_file *file)
{
    if (fdatasync(fd_of(file)) < 0)
        return -errno;
    return ((struct io_fd_file *)file)->fails_syncs ? -EIO : 0;
}

static int allocate_descriptor(int fd, uint64_t offset, uint64_t length)
{
    while (fallocate(fd, 0, (off_t)offset, (off_t)length) < 0) {
        if (errno == EINTR)
            continue;
        return errno == EOPNOTSUPP ? zero_fill(fd, offset, length) : -errno;
    }
    return 0;
}

static int fd_allocate(struct io_file *file, uint64_t offset, uint64_t length)
{
    if (is_parents(file))
        return -ENOLCK;
    begin_change(file);
    return (int)end_change(file, allocate_descriptor(fd_of(file), offset, length));
}

static bool fd_should_reserve_ahead(struct io_file *file)
{
    return !is_parents(file) && reserve_ahead_pays(fd_of(file));
}

static int fd_unreserve(struct io_file *file, uint64_t offset, uint64_t length)
{
    if (is_parents(file))
        return -ENOLCK;
    if (fallocate(fd_of(file), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset, (off_t)length) == 0)
        return 0;
    return -errno;
}

static int fd_next_data(struct io_file *file, uint64_t offset, uint64_t *data)
{
    off_t at = lseek(fd_of(file), (off_t)offset, SEEK_DATA);
    if (at < 0 && errno == EINVAL) { /* without SEEK_DATA, the whole file counts as data */
        struct stat st;
        if (fstat(fd_of(file), &st) < 0)
            return -errno;
        if (offset >= (uint64_t)st.st_size)
            return -ENXIO;
        at = (off_t)offset;
    }
    if (at < 0)
        return -errno;
    *data = (uint64_t)at;
    return 0;
}

/* Where the data that begins at `offset` ends, or `end`. */
static uint64_t end_of_data(struct io_file *file, uint64_t offset, uint64_t end)
{
    off_t hole = lseek(fd_of(file), (off_t)offset, SEEK_HOLE);
    return hole > (off_t)offset && (uint64_t)hole < end ? (uint64_t)hole : end;
}

/* Holes stay: to fill them would take space, which there may be none of. */
static int write_zeros(struct io_file *file, uint64_t offset, uint64_t end)
{
    static const uint8_t zeros[65536];
    for (uint64_t data_end = offset; offset < end;) {
        if (offset == data_end) {
            int rc = fd_next_data(file, offset, &offset);
            if (rc == -ENXIO || offset >= end)
                return 0;
            if (rc < 0)
                return rc;
            data_end = end_of_data(file, offset, end);
        }
        size_t part = data_end - offset < sizeof(zeros) ? (size_t)(data_end - offset) : sizeof(zeros);
        int rc = io_full_write_bytes(file, zeros, part, offset);
        if (rc < 0)
            return rc;
        offset += part;
    }
    return 0;
}

static int fd_punch(struct io_file *file, uint64_t offset, uint64_t length)
{
    /* A hole can need space for the file system's own records, and a btrfs quota refuses it without any. */
    struct ballast_draw draw = {((struct io_fd_file *)file)->io->io.ballast, BALLAST_FOR_REMOVAL, 0, 0};
    int punched;
    do
        punched = fd_unreserve(file, offset, length);
    while (ballast_retry(&draw, io_lacks_room(punched)));
    if (punched != -EOPNOTSUPP)
        return punched;
    int rc = write_zeros(file, offset, offset + length);
    return rc < 0 ? rc : IO_KEEPS_SPACE;
}

static int fd_size(struct io_file *file, uint64_t *size)
{
    struct stat st;
    if (fstat(fd_of(file), &st) < 0)
        return -errno;
    *size = (uint64_t)st.st_size;
    return 0;
}

static int fd_disk_bytes(struct io_file *file, uint64_t *bytes)
{
    struct stat st;
    if (fstat(fd_of(file), &st) < 0)
        return -errno;
    *bytes = (uint64_t)st.st_blocks * S_BLKSIZE;
    return 0;
}

static bool fd_is_shared(struct io_file *file, uint64_t offset, uint64_t length)
{
    return own_space_is_shared(fd_of(file), offset, offset + length);
}

static bool fd_has_own_space(struct io_file *file)
{
    return own_space_check(fd_of(file));
}

static int fd_truncate(struct io_file *file, uint64_t size)
{
    if (is_parents(file))
        return -ENOLCK;
    begin_change(file);
    return (int)end_change(file, ftruncate(fd_of(file), (off_t)size) < 0 ? -errno : 0);
}

static int fd_drop_cache(struct io_file *file, uint64_t offset, uint64_t length)
{
    /* The kernel keeps a folio that lies only partly in the range, and those go up to 2 MiB. */
    uint64_t from = offset / LARGEST_FOLIO_BYTES * LARGEST_FOLIO_BYTES;
    uint64_t to = length > 0 ? round_up(offset + length, LARGEST_FOLIO_BYTES) : 0;
    return -posix_fadvise(fd_of(file), (off_t)from, to > 0 ? (off_t)(to - from) : 0, POSIX_FADV_DONTNEED);
}

static int fd_rename(struct io *io, const char *from, const char *to)
{
    if (of(io)->births != lock_file_births)
        return -ENOLCK;
    return held_files_rename(&of(io)->files, of(io)->directory_fd, from, to);
}

static int fd_unlink(struct io *io, const char *name)
{
    if (of(io)->births != lock_file_births)
        return -ENOLCK;
    return held_files_unlink(&of(io)->files, of(io)->directory_fd, name);
}

static void fd_own_space(struct io *io, const char *name)
{
    int fd = open_descriptor(io, name, 0);
    if (fd < 0)
        return;
    own_space_take(fd);
    close(fd);
}

static int list_names(int directory_fd, void (*visit)(const char *name, void *context), void *context)
{
    /* A descriptor of its own: a duplicate would share its position with other walks. */
    int fd = openat(directory_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    DIR *directory = fdopendir(fd);
    if (!directory) {
        int rc = -errno;
        close(fd);
        return rc;
    }
    int rc = 0;
    for (;;) {
        errno = 0;
        struct dirent *entry = readdir(directory);
        if (!entry) {
            rc = -errno;
            break;
        }
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            visit(entry->d_name, context);
    }
    closedir(directory);
    return rc;
}

static int fd_free_bytes(struct io *io, uint64_t *bytes)
{
    return freed_space_measure(of(io)->directory_fd, bytes);
}

static uint64_t fd_total_bytes(struct io *io)
{
    struct statvfs status;
    return fstatvfs(of(io)->directory_fd, &status) == 0 ? (uint64_t)status.f_blocks * status.f_frsize : 0;
}

static int fd_list(struct io *io, void (*visit)(const char *name, void *context), void *context)
{
    return list_names(of(io)->directory_fd, visit, context);
}

static void note_any(const char *name, void *context)
{
    (void)name;
    *(bool *)context = true;
}

static bool fd_is_foreign(struct io *io, const char *name, const char *member)
{
    struct stat st;
    if (fstatat(of(io)->directory_fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return false;
    if (!S_ISDIR(st.st_mode))
        return S_ISREG(st.st_mode);
    int fd = openat(of(io)->directory_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return true; /* closed to us: it is surely not ours */
    bool has_names = false;
    if (faccessat(fd, member, F_OK, 0) < 0)
        (void)list_names(fd, note_any, &has_names);
    close(fd);
    return has_names;
}

static bool fd_find_lost(struct io *io, char *name, size_t size)
{
    return of(io)->births == lock_file_births && held_files_find_lost(&of(io)->files, of(io)->directory_fd, name, size);
}

static ssize_t fd_read_replacement(struct io *io, const char *name, void *buffer, size_t size)
{
    struct stat own, named;
    int directory_fd = of(io)->path ? open(of(io)->path, O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;
    if (directory_fd < 0)
        return -1;
    bool is_other = fstat(of(io)->directory_fd, &own) == 0 && fstat(directory_fd, &named) == 0 &&
                    (own.st_dev != named.st_dev || own.st_ino != named.st_ino);
    int fd = is_other ? open_beneath(directory_fd, name, O_RDONLY | O_NONBLOCK | O_NOCTTY, 0) : -1;
    close(directory_fd);
    if (fd < 0)
        return -1;
    ssize_t count = pread(fd, buffer, size, 0);
    close(fd);
    return count;
}

static int fd_sync_directory(struct io *io)
{
    return fsync(of(io)->directory_fd) < 0 ? -errno : 0;
}

static void describe_self(char *text, size_t size)
{
    char name[64] = "?";
    int fd = open("/proc/self/comm", O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        ssize_t n = read(fd, name, sizeof(name) - 1);
        if (n > 0)
            name[name[n - 1] == '\n' ? n - 1 : n] = '\0';
        close(fd);
    }
    snprintf(text, size, "process %ld (%s)\n", (long)getpid(), name);
}

/*
 * Only for people: that it cannot be written (a full disk, a read-only mount) is no reason not to open the log. And the
 * first write that says whether the file system can write without waiting.
 */
static void write_holder(struct io_fd *self)
{
    char text[128];
    describe_self(text, sizeof(text));
    struct iovec iov = {.iov_base = text, .iov_len = strlen(text)};
    if (ftruncate(self->lock.fd, 0) < 0)
        errno = 0;
    if (pwritev2(self->lock.fd, &iov, 1, 0, RWF_NOWAIT) < 0) {
        self->uring_defers = errno == EOPNOTSUPP;
        if (pwrite(self->lock.fd, text, strlen(text), 0) < 0)
            errno = 0;
    }
}

/*
 * The directory is locked as well, since people delete a lock file that they take for a leftover, or put one from a
 * backup in its place; then the next process would have a file of its own to lock. `fd`: the lock file, which names the
 * holder. A file system that cannot lock directories (NFS) has the lock file alone.
 */
static int lock_directory(struct io_fd *self, int fd, uint32_t wait_ms, char *holder, size_t holder_size)
{
    int directory = openat(self->directory_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0)
        return -errno;
    int rc = lock_file_take(&self->directory_lock, directory, wait_ms, holder, holder_size);
    if (rc != -EBUSY)
        return 0;
    if (flock(fd, LOCK_EX | LOCK_NB) < 0)
        lock_file_read_holder(fd, holder, holder_size);
    else
        snprintf(holder, holder_size, "a process whose lock file was deleted or replaced (`lslocks` lists it)");
    return rc;
}

struct separation {
    struct io_fd *self;
    int rc;
};

static void separate_file(const char *name, void *context)
{
    struct separation *separation = context;
    if (separation->rc == 0 && strcmp(name, IO_LOCK_NAME) != 0)
        separation->rc = hard_links_separate(separation->self->directory_fd, name);
}

static int separate_files(struct io_fd *self)
{
    struct separation separation = {self, 0};
    int rc = self->io.refuses_writes || self->io.only_looks ? 0 : list_names(self->directory_fd, separate_file, &separation);
    return rc < 0 ? rc : separation.rc;
}

int io_fd_separate_links(struct io *io)
{
    return io->ops == &io_fd_ops ? separate_files(of(io)) : 0;
}

static bool is_shared(int fd)
{
    struct stat st;
    return fstat(fd, &st) == 0 && st.st_nlink > 1;
}

/* A lock file that another directory shares would lock that one too. Returns the descriptor to use, or an error. */
static int separate_lock(struct io_fd *self, int fd)
{
    if (self->directory_lock.fd < 0 || self->io.refuses_writes || !is_shared(fd))
        return fd;
    close(fd);
    int rc = hard_links_separate(self->directory_fd, IO_LOCK_NAME);
    fd = rc < 0 ? rc : open_beneath(self->directory_fd, IO_LOCK_NAME, O_RDWR | O_NONBLOCK, 0);
    rc = fd < 0 ? fd : refuse_unless_plain(self->directory_fd, fd);
    if (rc < 0 && fd >= 0)
        close(fd);
    return rc < 0 ? rc : fd;
}

static int fd_lock(struct io *io, uint32_t wait_ms, char *holder, size_t holder_size)
{
    struct io_fd *self = of(io);
    int fd = open_beneath(self->directory_fd, IO_LOCK_NAME, O_RDWR | O_CREAT | O_EXCL, 0600);
    bool made = fd >= 0;
    if (fd == -EEXIST)
        fd = open_beneath(self->directory_fd, IO_LOCK_NAME, O_RDWR | O_NONBLOCK, 0);
    /* Who only looks can do so on a read-only mount as well. Where nobody has ever locked, nobody does now. */
    if (fd == -EROFS) {
        io->refuses_writes = true;
        fd = open_beneath(self->directory_fd, IO_LOCK_NAME, O_RDONLY | O_NONBLOCK, 0);
        if (fd == -ENOENT)
            return 0;
    }
    if (fd == -ENOSPC || fd == -EDQUOT) { /* no room to make it: the directory's lock will do, if there is one */
        int rc = lock_directory(self, -1, wait_ms, holder, holder_size);
        if (rc < 0 || self->directory_lock.fd < 0)
            return rc < 0 ? rc : fd;
        rc = separate_files(self);
        if (rc < 0)
            lock_file_release(&self->directory_lock);
        return rc;
    }
    if (fd < 0)
        return fd;
    int rc = refuse_unless_plain(self->directory_fd, fd);
    if (rc == 0 && made) /* one that was there may have come from elsewhere */
        rc = give_to_owner_of(self->directory_fd, fd);
    if (rc == 0)
        rc = lock_directory(self, fd, wait_ms, holder, holder_size);
    if (rc < 0) {
        close(fd);
        return rc;
    }
    fd = separate_lock(self, fd);
    rc = fd < 0 ? fd : lock_file_take(&self->lock, fd, wait_ms, holder, holder_size);
    if (rc == 0)
        rc = separate_files(self);
    if (rc < 0) {
        lock_file_release(&self->lock);
        lock_file_release(&self->directory_lock);
        return rc;
    }
    self->earlier_holder_bytes = pread(self->lock.fd, self->earlier_holder, sizeof(self->earlier_holder), 0);
    write_holder(self);
    if (self->uring_defers && self->rings)
        snprintf(
            io->uring_reason, sizeof(io->uring_reason),
            "used for .batch and for batches that span blocks; other writes are faster without it on this file system");
    return 0;
}

static void fd_destroy(struct io *io)
{
    struct io_fd *self = of(io);
    uring_pool_destroy(self->rings);
    if (io->only_read && self->lock.fd >= 0 && self->earlier_holder_bytes >= 0 &&
        (ftruncate(self->lock.fd, self->earlier_holder_bytes) < 0 ||
         pwrite(self->lock.fd, self->earlier_holder, (size_t)self->earlier_holder_bytes, 0) < 0))
        errno = 0;
    lock_file_release(&self->directory_lock); /* first: who finds the lock file free finds the directory free */
    lock_file_release(&self->lock);
    close(self->directory_fd);
    held_files_fini(&self->files);
    pthread_rwlock_destroy(&self->replace_lock);
    free(self->path);
    free(self);
}

const struct io_ops io_fd_ops = {
    .open = fd_open,
    .close = fd_close,
    .read = fd_read,
    .read_cached = fd_read_cached,
    .write = fd_write,
    .submit = fd_submit,
    .write_back = fd_write_back,
    .sync = fd_sync,
    .allocate = fd_allocate,
    .should_reserve_ahead = fd_should_reserve_ahead,
    .punch = fd_punch,
    .unreserve = fd_unreserve,
    .next_data = fd_next_data,
    .size = fd_size,
    .disk_bytes = fd_disk_bytes,
    .has_own_space = fd_has_own_space,
    .is_shared = fd_is_shared,
    .truncate = fd_truncate,
    .drop_cache = fd_drop_cache,
    .rename = fd_rename,
    .unlink = fd_unlink,
    .own_space = fd_own_space,
    .list = fd_list,
    .free_bytes = fd_free_bytes,
    .total_bytes = fd_total_bytes,
    .is_foreign = fd_is_foreign,
    .find_lost = fd_find_lost,
    .read_replacement = fd_read_replacement,
    .sync_directory = fd_sync_directory,
    .lock = fd_lock,
    .destroy = fd_destroy,
};

static int sync_parent(int directory_fd)
{
    int fd = openat(directory_fd, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno == EACCES ? 0 : -errno; /* a parent we may not open is not ours to sync */
    int rc = fsync(fd) < 0 && errno != EINVAL ? -errno : 0;
    close(fd);
    return rc;
}

/* A descriptor of the directory, made durably if it is missing and wanted; or a negated errno. */
static int open_directory(int parent_fd, const char *name, bool create, int extra_flags)
{
    bool made = false;
    if (create) {
        made = mkdirat(parent_fd, name, 0700) == 0;
        if (!made && errno != EEXIST)
            return -errno;
    }
    int fd = openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | extra_flags);
    if (fd < 0)
        return -errno;
    int rc = made && parent_fd != AT_FDCWD ? give_to_owner_of(parent_fd, fd) : 0;
    if (rc == 0 && made)
        rc = sync_parent(fd);
    if (rc < 0)
        close(fd);
    return rc < 0 ? rc : fd;
}

static char *absolute_path(const char *directory, const char *key)
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/%s", directory, key ? key : "");
    return realpath(path, NULL);
}

static void note_file_system(struct io *io, int fd)
{
    struct statfs disk;
    if (fstatfs(fd, &disk) < 0)
        return;
    io->copies_on_write = (uint32_t)disk.f_type == BTRFS_SUPER_MAGIC;
    io->name_bytes = (uint32_t)disk.f_type == XFS_SUPER_MAGIC ? XFS_NAME_BYTES : 0;
}

int io_fd_init(struct io_fd *self, const char *directory, const char *key, bool create)
{
    int fd = open_directory(AT_FDCWD, directory, create, 0);
    if (fd >= 0 && key) {
        int below = open_directory(fd, key, create, O_NOFOLLOW);
        close(fd);
        fd = below;
    }
    if (fd < 0)
        return fd;
    self->io.ops = &io_fd_ops;
    self->io.cache_id = cache_id_of(fd);
    self->io.cache_tag = cache_tag_of(fd);
    note_file_system(&self->io, fd);
    self->directory_fd = fd;
    self->path = absolute_path(directory, key);
    held_files_init(&self->files);
    pthread_rwlock_init(&self->replace_lock, NULL);
    self->lock.fd = -1;
    self->directory_lock.fd = -1;
    self->births = lock_file_births;
    return 0;
}

static void note_name(const char *name, void *empty)
{
    (void)name;
    *(bool *)empty = false;
}

int io_fd_keep_others_out(struct io *io, bool make, unsigned *mode)
{
    const mode_t writers = S_IWGRP | S_IWOTH;
    struct stat st;
    int fd = of(io)->directory_fd;
    if (fstat(fd, &st) < 0)
        return -errno;
    if (make && (st.st_mode & writers) != 0 && (st.st_mode & S_ISVTX) == 0 && st.st_uid == geteuid()) {
        bool empty = true;
        int rc = fd_list(io, note_name, &empty);
        /* Asked again: some file systems take a mode and keep none. */
        if (rc == 0 && empty && fchmod(fd, st.st_mode & 07777 & ~writers) == 0 && fstat(fd, &st) < 0)
            rc = -errno;
        if (rc < 0)
            return rc;
    }
    *mode = st.st_mode & 07777;
    return st.st_mode & S_IWOTH ? -EPERM : 0;
}

int io_fd_open(const char *directory, const char *key, bool create, bool uring_wanted, struct io **io)
{
    struct io_fd *self = calloc(1, sizeof(*self));
    if (!self)
        return -ENOMEM;
    int rc = io_fd_init(self, directory, key, create);
    if (rc < 0) {
        free(self);
        return rc;
    }
    if (uring_wanted)
        self->rings = uring_pool_create(self->io.uring_reason, sizeof(self->io.uring_reason));
    else
        snprintf(self->io.uring_reason, sizeof(self->io.uring_reason), "disabled by option");
    self->io.uring_active = self->rings != NULL;
    *io = &self->io;
    return 0;
}
