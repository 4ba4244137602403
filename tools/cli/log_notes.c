#include "tools/cli/log_notes.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

bool log_wants_notes(void)
{
    struct walrus_options options;
    struct walrus_error error;
    return walrus_options_init(&options, &error) == WALRUS_OK && !options.quiet;
}

static const char *path_in_log(const struct walrus_options *options, const char *name, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/%s/%s", options->data_dir,
                   options->instance_key != NULL ? options->instance_key : "", name);
    return path;
}

bool log_has_file(const struct walrus_options *options, const char *name)
{
    char path[PATH_MAX];
    return access(path_in_log(options, name, path), F_OK) == 0;
}

bool log_is_held(const struct walrus_options *options)
{
    char path[PATH_MAX];
    int fd = open(path_in_log(options, "lock", path), O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_held = flock(fd, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
    close(fd);
    return is_held;
}

static bool holds_log(DIR *parent, const char *name)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/catalog", name);
    return faccessat(dirfd(parent), path, F_OK, 0) == 0;
}

bool log_is_new_beside_another(const struct walrus_options *options)
{
    DIR *directory = options->instance_key != NULL ? opendir(options->data_dir) : NULL;
    if (directory == NULL) {
        return false;
    }
    bool found = false;
    if (!holds_log(directory, options->instance_key)) {
        /* The entry "." stands for the log without a key. */
        for (const struct dirent *entry; !found && (entry = readdir(directory)) != NULL;) {
            found = strcmp(entry->d_name, "..") != 0 && holds_log(directory, entry->d_name);
        }
    }
    closedir(directory);
    return found;
}
