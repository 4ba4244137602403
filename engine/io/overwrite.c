#include "io/overwrite.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "io/ballast.h"
#include "io/hard_links.h"

#define COPY_STEP_BYTES 16384U

static bool is_listed(struct io_fd_file *file, const char *const *names)
{
    bool found = false;
    pthread_mutex_lock(&file->holder->mutex);
    for (; *names && file->held.name && !found; names++)
        found = strcmp(*names, file->held.name) == 0;
    pthread_mutex_unlock(&file->holder->mutex);
    return found;
}

static bool is_copied_on_write(int fd)
{
    int flags = 0;
    return ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 && !(flags & FS_NOCOW_FL);
}

/* The attribute counts only if the file is still empty. The copy has no holes, because filling one would need space. */
static int fill_copy(int from_fd, int to_fd, const struct stat *status)
{
    uint8_t bytes[COPY_STEP_BYTES];
    int flags = 0;
    if (ioctl(to_fd, FS_IOC_GETFLAGS, &flags) < 0)
        return -errno;
    flags = (flags & ~(FS_COMPR_FL | FS_NOCOMP_FL)) | FS_NOCOW_FL;
    if (ioctl(to_fd, FS_IOC_SETFLAGS, &flags) < 0 || fallocate(to_fd, 0, 0, status->st_size) < 0)
        return -errno;
    for (off_t at = 0; at < status->st_size;) {
        ssize_t count = pread(from_fd, bytes, sizeof(bytes), at);
        if (count > 0)
            count = pwrite(to_fd, bytes, (size_t)count, at);
        if (count <= 0)
            return count < 0 ? -errno : -EIO;
        at += count;
    }
    (void)fchmod(to_fd, status->st_mode & ACCESSPERMS);
    if (fchown(to_fd, status->st_uid, status->st_gid) < 0)
        (void)!fchown(to_fd, (uid_t)-1, status->st_gid);
    return fsync(to_fd) < 0 ? -errno : 0;
}

static bool has_same_name(const struct held_file *held, const struct io_fd_file *file)
{
    return held->name && strcmp(held->name, file->held.name) == 0;
}

static const struct io_fd_file *file_of(const struct held_file *held)
{
    return (const struct io_fd_file *)(const void *)((const char *)held - offsetof(struct io_fd_file, held));
}

/* Another writer or a mapping would go on with the old file. */
static bool is_only_writer_locked(const struct io_fd_file *file)
{
    if (!file->held.name)
        return false;
    for (const struct held_file *other = file->holder->list; other; other = other->next) {
        if (other != &file->held && has_same_name(other, file) && !file_of(other)->follows_copy)
            return false;
    }
    return true;
}

static bool is_only_writer(const struct io_fd_file *file)
{
    pthread_mutex_lock(&file->holder->mutex);
    bool is_only = is_only_writer_locked(file);
    pthread_mutex_unlock(&file->holder->mutex);
    return is_only;
}

static bool redirect_descriptors_locked(const struct io_fd_file *file, int copy_fd)
{
    for (const struct held_file *held = file->holder->list; held; held = held->next) {
        if (has_same_name(held, file) && dup3(copy_fd, held->fd, O_CLOEXEC) < 0)
            return false;
    }
    return true;
}

/*
 * The descriptors keep their numbers. A crash leaves either file, and the copy has all writes so far. Later writes
 * count only once the name is durable, so a failure from the rename on fails all further syncs of the file.
 */
static int install_copy(struct io_fd_file *file, int copy_fd)
{
    int directory_fd = file->io->directory_fd;
    int rc = -EBUSY;
    pthread_mutex_lock(&file->holder->mutex);
    if (is_only_writer_locked(file))
        rc = renameat(directory_fd, HARD_LINKS_COPY_NAME, directory_fd, file->held.name) < 0 ? -errno : 0;
    if (rc == 0 && (fsync(directory_fd) < 0 || !redirect_descriptors_locked(file, copy_fd)))
        file->fails_syncs = true;
    pthread_mutex_unlock(&file->holder->mutex);
    return rc;
}

/* An open for writing removes the copy that a crash has left. */
static int replace_locked(struct io_fd_file *file)
{
    struct stat status;
    int directory_fd = file->io->directory_fd;
    if (!is_copied_on_write(file->fd) || file->fails_syncs || !is_only_writer(file))
        return 0;
    /* The copy would hide that an earlier write has not reached the disk, and the kernel tells that only once. */
    if (fdatasync(file->fd) < 0) {
        file->fails_syncs = true;
        return -EIO;
    }
    if (fstat(file->fd, &status) < 0)
        return -errno;
    int copy_fd = openat(directory_fd, HARD_LINKS_COPY_NAME, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (copy_fd < 0)
        return -errno;
    int rc = fill_copy(file->fd, copy_fd, &status);
    if (rc == 0)
        rc = install_copy(file, copy_fd);
    close(copy_fd);
    if (rc != 0)
        (void)unlinkat(directory_fd, HARD_LINKS_COPY_NAME, 0);
    return rc;
}

static void stop_copying_on_write(struct io_fd_file *file, uint64_t file_bytes)
{
    struct ballast_draw draw = {file->io->io.ballast, BALLAST_FOR_REMOVAL, file_bytes, 0};
    int rc;
    do {
        pthread_rwlock_wrlock(&file->io->replace_lock);
        rc = replace_locked(file);
        pthread_rwlock_unlock(&file->io->replace_lock);
    } while (ballast_retry(&draw, io_lacks_room(rc)));
}

ssize_t overwrite_on_full_disk(const struct overwrite *failed, ssize_t rc)
{
    struct io_fd_file *file = failed->file;
    struct ballast_draw draw = {.ballast = file->io->io.ballast, .use = BALLAST_FOR_REMOVAL};
    struct stat status;
    for (int i = 0; i < failed->iov_count; i++)
        draw.bytes += failed->iov[i].iov_len;
    if (!draw.ballast || !file->holder || !is_listed(file, draw.ballast->owner.overwritten))
        return rc;
    if (fstat(file->fd, &status) < 0 || failed->offset + draw.bytes > (uint64_t)status.st_size)
        return rc;
    if (file->may_be_replaced)
        stop_copying_on_write(file, (uint64_t)status.st_size);
    do
        rc = failed->write(&file->file, failed->iov, failed->iov_count, failed->offset);
    while (ballast_retry(&draw, rc < 0 && io_lacks_room((int)rc)));
    return rc;
}
