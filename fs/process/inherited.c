#include "fs/process/inherited.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Also true of a path below that descriptor, which is then a directory. */
static bool names_descriptor(const char *path, int fd)
{
    static const char *const directories[] = {"/dev/fd", "/proc/self/fd"};
    char start[32];
    for (size_t i = 0; path != NULL && i < sizeof directories / sizeof directories[0]; i++) {
        size_t length = (size_t)snprintf(start, sizeof start, "%s/%d", directories[i], fd);
        if (strncmp(path, start, length) == 0 && (path[length] == '\0' || path[length] == '/'))
            return true;
    }
    return false;
}

static bool is_passed_on_purpose(const struct fs_options *options, int fd)
{
    for (const struct extra_option *extra = options->extras; extra != NULL; extra = extra->next) {
        if (names_descriptor(extra->value, fd))
            return true;
    }
    return names_descriptor(options->config_text, fd) || names_descriptor(options->log_file, fd);
}

static void close_if_inherited(const struct fs_options *options, int fd)
{
    int flags = fd > STDERR_FILENO ? fcntl(fd, F_GETFD) : -1;
    if (flags >= 0 && (flags & FD_CLOEXEC) == 0 && !is_passed_on_purpose(options, fd))
        close(fd);
}

void inherited_close(const struct fs_options *options)
{
    DIR *directory = opendir("/proc/self/fd");
    if (directory == NULL) {
        /* Trying every number up to the limit could take minutes. */
        for (int fd = 0; fd < FD_SETSIZE; fd++)
            close_if_inherited(options, fd);
        return;
    }
    for (const struct dirent *item = readdir(directory); item != NULL; item = readdir(directory))
        close_if_inherited(options, (int)strtol(item->d_name, NULL, 10));
    closedir(directory);
}
