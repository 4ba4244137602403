#include "tools/worker/state_file.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define VARIABLE "WALRUS_STATE="
#define DIRECTORY "/walrus-state-"
#define NAME "state"
#define READ_BYTES ((size_t)1 << 20)
#define FREE_BYTES_MIN ((uint64_t)64 << 10) /* some file systems refuse writes before the last block */
#define OPEN_DIRECTORIES_MAX 8

static char directory[PATH_MAX];
static int directory_fd = -1;

static const char *temporary_directory(void)
{
    const char *path = getenv("TMPDIR");

    return path != NULL && path[0] == '/' ? path : "/tmp";
}

static int lock_directory(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    struct stat status;

    if (fd < 0 || (fstat(fd, &status) == 0 && status.st_uid == geteuid() && flock(fd, LOCK_EX | LOCK_NB) == 0))
        return fd;
    close(fd);
    return -1;
}

static int remove_one(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)status, (void)kind, (void)place;
    (void)remove(path);
    return 0;
}

static void remove_locked(const char *path, int fd)
{
    if (fd < 0)
        return;
    (void)nftw(path, remove_one, OPEN_DIRECTORIES_MAX, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
    close(fd);
}

/* A directory without the file may be about to be locked. */
void state_file_sweep(void)
{
    char pattern[PATH_MAX];
    glob_t found = {0};

    (void)snprintf(pattern, sizeof(pattern), "%s" DIRECTORY "*/" NAME, temporary_directory());
    (void)glob(pattern, GLOB_NOSORT, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *path = dirname(found.gl_pathv[i]);

        remove_locked(path, lock_directory(path));
    }
    globfree(&found);
}

int state_file_create(struct walrus_slice content)
{
    static char variable[sizeof(VARIABLE "/" NAME) + PATH_MAX];

    state_file_remove();
    (void)snprintf(directory, sizeof(directory), "%s" DIRECTORY "XXXXXX", temporary_directory());
    if (mkdtemp(directory) == NULL || (directory_fd = lock_directory(directory)) < 0)
        return errno;
    (void)snprintf(variable, sizeof(variable), VARIABLE "%s/" NAME, directory);
    FILE *file = putenv(variable) == 0 ? fopen(variable + strlen(VARIABLE), "we") : NULL;
    if (file == NULL)
        return errno;
    int failure = content.length > 0 && fwrite(content.data, content.length, 1, file) != 1 ? errno : 0;
    return fclose(file) != 0 ? errno : failure;
}

int state_file_read(struct buffer *content)
{
    int fd = openat(directory_fd, NAME, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    int failure = fd < 0 ? errno : 0;

    buffer_clear(content);
    for (ssize_t count = 1; failure == 0 && count > 0;) {
        void *room = buffer_reserve(content, READ_BYTES);

        if (room == NULL || (count = read(fd, room, READ_BYTES)) < 0)
            failure = errno;
        else if ((content->length += (size_t)count) > STATE_BYTES_MAX)
            failure = EFBIG;
    }
    if (fd >= 0)
        close(fd);
    return failure;
}

bool state_file_lacks_space(void)
{
    struct statvfs disk;

    return fstatvfs(directory_fd, &disk) == 0 && disk.f_blocks > 0 &&
           (geteuid() == 0 ? disk.f_bfree : disk.f_bavail) * disk.f_frsize < FREE_BYTES_MIN;
}

void state_file_remove(void)
{
    remove_locked(directory, directory_fd);
    directory_fd = -1;
}
