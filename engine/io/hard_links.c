#include "io/hard_links.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int hard_links_check(int directory_fd, const struct stat *file)
{
    struct stat directory;
    if (file->st_nlink == 1)
        return 0;
    if (fstat(directory_fd, &directory) < 0)
        return -errno;
    return directory.st_uid == file->st_uid || directory.st_uid == 0 ? 0 : -EMLINK;
}

/* Keeps the holes. The kernel shares the blocks where the file system can. */
static int copy_data(int from_fd, int to_fd, off_t size)
{
    for (off_t at = 0; at < size;) {
        off_t from = lseek(from_fd, at, SEEK_DATA);
        off_t end = from >= 0 ? lseek(from_fd, from, SEEK_HOLE) : -1;
        if (end < 0 && errno == ENXIO)
            break;
        at = from;
        ssize_t copied = end < 0 ? -1 : copy_file_range(from_fd, &from, to_fd, &at, (size_t)(end - from), 0);
        if (copied <= 0)
            return copied < 0 ? -errno : -EIO;
    }
    return ftruncate(to_fd, size) < 0 ? -errno : 0;
}

static int replace(int directory_fd, const char *name, int from_fd, const struct stat *file)
{
    (void)unlinkat(directory_fd, HARD_LINKS_COPY_NAME, 0);
    int fd = openat(directory_fd, HARD_LINKS_COPY_NAME, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    int rc = copy_data(from_fd, fd, file->st_size);
    /* Whoever may not give the copy away keeps it, as with a new file. */
    (void)fchmod(fd, file->st_mode & ACCESSPERMS);
    (void)futimens(fd, (struct timespec[]){file->st_atim, file->st_mtim});
    if (fchown(fd, file->st_uid, file->st_gid) < 0)
        (void)!fchown(fd, (uid_t)-1, file->st_gid);
    if (rc == 0 && (fsync(fd) < 0 || renameat(directory_fd, HARD_LINKS_COPY_NAME, directory_fd, name) < 0 ||
                    fsync(directory_fd) < 0))
        rc = -errno;
    close(fd);
    if (rc < 0)
        (void)unlinkat(directory_fd, HARD_LINKS_COPY_NAME, 0);
    return rc;
}

static bool is_shared(const struct stat *file)
{
    return S_ISREG(file->st_mode) && file->st_nlink > 1;
}

int hard_links_separate(int directory_fd, const char *name)
{
    struct stat file;
    if (strcmp(name, HARD_LINKS_COPY_NAME) == 0) { /* a crash has left it */
        (void)unlinkat(directory_fd, name, 0);
        return 0;
    }
    if (fstatat(directory_fd, name, &file, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT ? 0 : -errno;
    if (!is_shared(&file))
        return 0;
    int fd = openat(directory_fd, name, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return errno == EACCES ? 0 : -errno; /* then the log cannot write to it either */
    /* The name may lead to another file by now. The open of a refused file reports it. */
    int rc = fstat(fd, &file) < 0 ? -errno : hard_links_check(directory_fd, &file);
    if (rc == -EMLINK)
        rc = 0;
    else if (rc == 0 && is_shared(&file))
        rc = replace(directory_fd, name, fd, &file);
    close(fd);
    return rc == -ENOSPC || rc == -EDQUOT ? -EMLINK : rc;
}
