#include "io/held_files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <utlist.h>

void held_files_init(struct held_files *files)
{
    files->list = NULL;
    pthread_mutex_init(&files->mutex, NULL);
}

void held_files_fini(struct held_files *files)
{
    pthread_mutex_destroy(&files->mutex);
}

bool held_files_add_locked(struct held_files *files, struct held_file *file, int fd, const char *name)
{
    *file = (struct held_file){.fd = fd, .name = strdup(name)};
    if (file->name == NULL)
        return false;
    DL_APPEND(files->list, file);
    return true;
}

void held_files_remove(struct held_files *files, struct held_file *file)
{
    pthread_mutex_lock(&files->mutex);
    DL_DELETE(files->list, file);
    pthread_mutex_unlock(&files->mutex);
    free(file->name);
}

/* Without `to`, or without memory, the files that were called `from` are no longer checked. */
static void change_name_locked(struct held_files *files, const char *from, const char *to)
{
    for (struct held_file *file = files->list; file != NULL; file = file->next) {
        if (file->name != NULL && strcmp(file->name, from) == 0) {
            free(file->name);
            file->name = to != NULL ? strdup(to) : NULL;
        }
    }
}

int held_files_rename(struct held_files *files, int directory_fd, const char *from, const char *to)
{
    pthread_mutex_lock(&files->mutex);
    int rc = renameat(directory_fd, from, directory_fd, to) < 0 ? -errno : 0;
    if (rc == 0) {
        change_name_locked(files, to, NULL);
        change_name_locked(files, from, to);
    }
    pthread_mutex_unlock(&files->mutex);
    return rc;
}

int held_files_unlink(struct held_files *files, int directory_fd, const char *name)
{
    pthread_mutex_lock(&files->mutex);
    int rc = unlinkat(directory_fd, name, 0) < 0 ? -errno : 0;
    change_name_locked(files, name, NULL); /* the log has given the file up, also if it is still there */
    pthread_mutex_unlock(&files->mutex);
    return rc;
}

/* This asks only for the inode number, because NFS writes a file's dirty pages out to tell its times. */
static bool is_lost(const struct held_file *file, int directory_fd)
{
    struct statx named;
    struct statx held;
    if (statx(directory_fd, file->name, AT_SYMLINK_NOFOLLOW | AT_STATX_DONT_SYNC, STATX_INO, &named) < 0)
        return errno == ENOENT;
    if (statx(file->fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &held) < 0)
        return false;
    return held.stx_ino != named.stx_ino || held.stx_dev_major != named.stx_dev_major ||
           held.stx_dev_minor != named.stx_dev_minor;
}

bool held_files_find_lost(struct held_files *files, int directory_fd, char *name, size_t size)
{
    pthread_mutex_lock(&files->mutex);
    const struct held_file *file = files->list;
    while (file != NULL && (file->name == NULL || !is_lost(file, directory_fd)))
        file = file->next;
    if (file != NULL)
        (void)snprintf(name, size, "%s", file->name);
    pthread_mutex_unlock(&files->mutex);
    return file != NULL;
}
