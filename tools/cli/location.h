/*
 * location.h - finds the log behind a path in a mount, and the way to reach it.
 *
 * Root and the log's owner use the daemon's control socket, as they do with -D DATA_DIRECTORY. Everybody else works
 * through the files of the mount. So does a process that sees the mount but another directory in the log's place, as
 * in a container.
 */
#ifndef WALRUS_TOOLS_LOCATION_H
#define WALRUS_TOOLS_LOCATION_H

#include <limits.h>

#include "service/core/service.h"

struct location {
    char root[PATH_MAX];     /* the mount point; "": the log was not named by a mount */
    char data_dir[PATH_MAX]; /* as the mount names it */
    char key[NAME_MAX + 1];
    bool through_mount;     /* `data_dir` is out of reach */
    bool is_read_only_view; /* `root` is a read-only bind mount of a writable mount */
};

/* True for an argument that starts with /, ./ or ../, and for . and .. No topic has such a name. */
bool location_is_path(const char *argument);

/*
 * Sets `root` and `data_dir` to those of the mount that contains `path`, which need not exist. `name` gets the rest of
 * the path; "" for the mount point itself. WALRUS_E_NOT_FOUND if the path is in no walrus mount, with ENOTCONN if the
 * daemon of a mount on the way has died.
 */
enum walrus_code location_find(const char *path, struct location *location, char name[PATH_MAX],
                               struct walrus_error *error);

/* The same for a word of the command line. It remembers the last directory, since a glob can have thousands in one. */
enum walrus_code location_find_argument(const char *path, struct location *location, char name[PATH_MAX],
                                        struct walrus_error *error);

/* After location_find(): asks the daemon, and sets `key` and `through_mount`. */
enum walrus_code location_choose_way(struct location *location, struct walrus_error *error);

/* Finds a mount point of the log in `data_dir`. */
bool location_of_data_dir(const char *data_dir, char root[PATH_MAX]);

/* Finds a mount point of any other log. With `only_below` it must be below the current directory, and is relative. */
bool location_of_other_log(const char *data_dir, bool only_below, char root[PATH_MAX]);

#endif
