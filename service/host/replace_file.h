/* replace_file.h - puts a newly written file durably in the place of another. The engine has io/replace.h. */
#ifndef WALRUS_HOST_REPLACE_FILE_H
#define WALRUS_HOST_REPLACE_FILE_H

#include <stdio.h>
#include <unistd.h>

enum replace_result {
    REPLACE_DONE,
    REPLACE_FAILED,   /* the old file still has the name */
    REPLACE_UNSYNCED, /* the new file has the name, but a power cut may bring the old one back */
};

/*
 * `fd` is the file `new_name`, and stays open. Its sync comes before the rename, or a power cut could leave the name on
 * an empty file. A failure sets errno.
 */
[[nodiscard]] static inline enum replace_result replace_file(int folder_fd, int fd, const char *new_name,
                                                             const char *name)
{
    if (fsync(fd) != 0 || renameat(folder_fd, new_name, folder_fd, name) != 0)
        return REPLACE_FAILED;
    return fsync(folder_fd) == 0 ? REPLACE_DONE : REPLACE_UNSYNCED;
}

#endif
