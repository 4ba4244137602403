#include "tools/cli/location.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/control/socket_calls.h"
#include "service/host/mount_table.h"
#include "service/mounted/mounted.h"

#define JOINED_MAX (PATH_MAX + NAME_MAX + 2)

bool location_is_path(const char *argument)
{
    size_t dots = strspn(argument, ".");

    return dots <= 2 && (argument[dots] == '/' || (dots > 0 && argument[dots] == '\0'));
}

/* As realpath(), but the last components may be missing. Returns 0 or an errno. */
static int resolve(const char *path, char resolved[PATH_MAX])
{
    char existing[PATH_MAX];
    size_t end = strlen(path);

    while (end > 1 && path[end - 1] == '/')
        end--;
    if (end >= sizeof(existing))
        return ENAMETOOLONG;
    for (size_t length = end;;) {
        (void)snprintf(existing, sizeof(existing), "%.*s", (int)length, path);
        if (realpath(length > 0 ? existing : ".", resolved) != NULL) {
            size_t used = strlen(resolved);
            int added = snprintf(resolved + used, PATH_MAX - used, "%s%.*s", length < end && used > 1 ? "/" : "",
                                 (int)(end - length), path + length);
            return (size_t)added < PATH_MAX - used ? 0 : ENAMETOOLONG;
        }
        if ((errno != ENOENT && errno != ENOTDIR) || length == 0)
            return errno;
        while (length > 0 && path[length - 1] == '/')
            length--;
        while (length > 0 && path[length - 1] != '/')
            length--;
    }
}

struct search {
    const char *path;
    size_t longest;
    struct location *found;
    bool has_mount_below;
};

static bool note_enclosing(const struct mount_entry *mount, void *context)
{
    struct search *search = context;
    size_t length = strlen(mount->path);
    size_t own_length = strlen(search->path);

    if (length > own_length && strncmp(search->path, mount->path, own_length) == 0)
        search->has_mount_below = true;
    if (length >= search->longest && strncmp(search->path, mount->path, length) == 0 &&
        (search->path[length] == '\0' || search->path[length] == '/')) {
        search->longest = length;
        (void)snprintf(search->found->root, PATH_MAX, "%s", mount->is_walrus ? mount->path : "");
        (void)snprintf(search->found->data_dir, PATH_MAX, "%s", mount->source);
        search->found->is_read_only_view = mount->is_walrus && mount->view_is_read_only && !mount->read_only;
    }
    return false;
}

static enum walrus_code fail_outside(const char *path, struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "'%s' is not in a walrus mount", path);
}

/* `*is_uniform` says that the path can be reached, and has no mount point below it. */
static enum walrus_code find(const char *path, struct location *location, char name[PATH_MAX], bool *is_uniform,
                             struct walrus_error *error)
{
    char resolved[PATH_MAX];
    struct search search = {.path = resolved, .found = location};
    int status = resolve(path, resolved);

    location->root[0] = '\0';
    location->through_mount = false;
    *is_uniform = false;
    if (status == EACCES)
        return service_fail(error, WALRUS_E_PERMISSION, EPERM,
                            "cannot reach '%s': Permission denied; check its directories, and that the mount has the "
                            "option allow_other",
                            path);
    if (status != 0)
        return service_fail(error, WALRUS_E_NOT_FOUND, status, "cannot reach '%s': %s", path, strerror(status));
    (void)mount_table_walk(note_enclosing, &search);
    *is_uniform = !search.has_mount_below;
    if (location->root[0] == '\0')
        return fail_outside(path, error);
    (void)snprintf(name, PATH_MAX, "%s", resolved + search.longest + (resolved[search.longest] == '/'));
    return WALRUS_OK;
}

enum walrus_code location_find(const char *path, struct location *location, char name[PATH_MAX],
                               struct walrus_error *error)
{
    bool is_uniform;

    return find(path, location, name, &is_uniform, error);
}

enum walrus_code location_find_argument(const char *path, struct location *location, char name[PATH_MAX],
                                        struct walrus_error *error)
{
    static struct {
        char path[PATH_MAX]; /* with its last slash */
        bool is_known;
        bool is_uniform;
        struct location location;
        char name[PATH_MAX];
    } last;
    const char *slash = strrchr(path, '/');
    const size_t length = slash != NULL ? (size_t)(slash + 1 - path) : 0;
    const char *rest = path + length;
    char target;

    if (length == 0 || strlen(path) >= PATH_MAX || rest[0] == '\0' || rest[0] == '.')
        return location_find(path, location, name, error);
    /* The first path in a directory gets the whole search, which also finds out whether it may be entered. */
    if (last.path[length] != '\0' || strncmp(last.path, path, length) != 0) {
        enum walrus_code code = location_find(path, location, name, error);

        last.is_known = false;
        (void)snprintf(last.path, PATH_MAX, "%.*s",
                       code == WALRUS_OK || error->system_errno == ENOENT ? (int)length : 0, path);
        return code;
    }
    if (!last.is_known)
        (void)find(last.path, &last.location, last.name, &last.is_uniform, error);
    last.is_known = true;
    const bool is_inside = last.location.root[0] != '\0'; /* a mount has no symbolic links */
    if (!last.is_uniform || strlen(last.name) + strlen(rest) + 1 >= PATH_MAX ||
        (!is_inside && readlink(path, &target, 1) >= 0))
        return location_find(path, location, name, error);
    if (!is_inside)
        return fail_outside(path, error);
    *location = last.location;
    (void)snprintf(name, PATH_MAX, "%s%s%s", last.name, last.name[0] != '\0' ? "/" : "", rest);
    return WALRUS_OK;
}

static enum walrus_code read_key(struct location *location, struct walrus_error *error)
{
    char path[JOINED_MAX];
    char *line = NULL;
    size_t capacity = 0;

    (void)snprintf(path, sizeof(path), "%s/.walrus/options", location->root);
    FILE *options = fopen(path, "re");
    if (options == NULL && errno == ENOENT)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "%s shows only a directory of a walrus mount; use a path in the whole mount",
                            location->root);
    if (options == NULL)
        return service_fail(error, WALRUS_E_NOT_FOUND, errno, "cannot read %s: %s", path, strerror(errno));
    location->key[0] = '\0';
    while (getline(&line, &capacity, options) > 0) {
        if (strncmp(line, "key=", 4) == 0)
            (void)snprintf(location->key, sizeof(location->key), "%.*s", (int)strcspn(line + 4, "\n"), line + 4);
    }
    int status = ferror(options) != 0 ? errno : 0;
    free(line);
    (void)fclose(options);
    return status == 0 ? WALRUS_OK
                       : service_fail(error, WALRUS_E_NOT_FOUND, status, "cannot read %s: %s", path, strerror(status));
}

enum walrus_code location_choose_way(struct location *location, struct walrus_error *error)
{
    char directory[JOINED_MAX];
    struct service *mounted = NULL;
    enum walrus_code opened = service_open_mounted(location->root, &mounted, error);
    pid_t mounts_daemon = opened == WALRUS_OK ? service_mounted_daemon(mounted) : 0;

    (void)service_close(mounted, NULL);
    /* Most logs have no key, and reading it takes as many requests as all the rest. */
    if (mounts_daemon != 0 && socket_find_daemon(location->data_dir) == mounts_daemon) {
        location->key[0] = '\0';
        location->through_mount = false;
        return WALRUS_OK;
    }
    enum walrus_code code = opened == WALRUS_E_PERMISSION ? opened : read_key(location, error);
    if (code != WALRUS_OK)
        return code;
    (void)snprintf(directory, sizeof(directory), "%s/%s", location->data_dir, location->key);
    pid_t sockets_daemon = socket_find_daemon(directory);
    location->through_mount = sockets_daemon != mounts_daemon;
    return opened;
}

static bool has_source(const struct mount_entry *mount, void *context)
{
    const struct search *search = context;

    if (!mount->is_walrus || strcmp(mount->source, search->path) != 0)
        return false;
    (void)snprintf(search->found->root, PATH_MAX, "%s", mount->path);
    return true;
}

bool location_of_data_dir(const char *data_dir, char root[PATH_MAX])
{
    char resolved[PATH_MAX];
    struct location found;
    struct search search = {.path = resolved, .found = &found};

    if (resolve(data_dir, resolved) != 0 || mount_table_walk(has_source, &search) != 0)
        return false;
    memcpy(root, found.root, PATH_MAX);
    return true;
}

struct other_search {
    char data_dir[PATH_MAX];
    char prefix[PATH_MAX + 1]; /* of the mount point */
    char *root;
};

static bool has_other_source(const struct mount_entry *mount, void *context)
{
    const struct other_search *search = context;
    size_t length = strlen(search->prefix);

    if (!mount->is_walrus || strcmp(mount->source, search->data_dir) == 0 ||
        strncmp(mount->path, search->prefix, length) != 0)
        return false;
    (void)snprintf(search->root, PATH_MAX, "%s", mount->path + length);
    return true;
}

bool location_of_other_log(const char *data_dir, bool only_below, char root[PATH_MAX])
{
    struct other_search search = {.root = root};
    char current[PATH_MAX];

    if (resolve(data_dir, search.data_dir) != 0 || getcwd(current, sizeof(current)) == NULL)
        return false;
    if (only_below)
        (void)snprintf(search.prefix, sizeof(search.prefix), "%s/", current);
    return mount_table_walk(has_other_source, &search) == 0;
}
