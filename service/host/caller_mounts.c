#include "service/host/caller_mounts.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/base/buffer.h"
#include "service/host/mount_table.h"

#define DELETED_MARK "//deleted" /* follows a mount's root once the kernel has dropped that name from its cache */

/*
 * What is known of the daemon's own table, which most callers share and which can have thousands of mounts. The tables
 * of other namespaces are not cached, because an open table keeps its namespace and all its mounts alive.
 */
static struct {
    dev_t device; /* constant after the start, like the next three */
    const char *mountpoint;
    struct mount_entry root;
    int fd; /* reports each change of the table; -1 if the mount was not found */
    pthread_mutex_t mutex;
    long first_id; /* of the first mount in the table; no other namespace has a mount with this id */
    bool has_read_only_view;
} own = {.fd = -1, .mutex = PTHREAD_MUTEX_INITIALIZER};

struct mount {
    long id;
    long parent_id;
    size_t path_at; /* in the table's `paths` */
    bool shows_file;
    bool is_read_only;
    bool is_at_own_path;
    size_t file_at; /* with `shows_file`: the file's path through this mount */
};

struct table {
    const char *file;
    bool has_own_root;
    struct buffer mounts; /* of struct mount */
    struct buffer paths;
};

/* ---- the daemon's own table ---- */

static long first_id_in(int fd)
{
    char start[16] = "";
    return pread(fd, start, sizeof start - 1, 0) > 0 ? strtol(start, NULL, 10) : -1;
}

static bool is_read_only_view(const struct mount_entry *entry, void *context)
{
    (void)context;
    return entry->device == own.device && entry->view_is_read_only;
}

static void read_own_table(void)
{
    own.first_id = first_id_in(own.fd);
    own.has_read_only_view = mount_table_walk(is_read_only_view, NULL) != ENOENT;
}

void caller_mounts_start(const char *mountpoint)
{
    struct mount_entry entry;
    if (own.fd < 0 && mount_table_find(mountpoint, &entry)) {
        own.device = entry.device;
        own.mountpoint = mountpoint;
        (void)mount_table_find("/", &own.root);
        own.fd = open(MOUNT_TABLE_PATH, O_RDONLY | O_CLOEXEC);
        read_own_table();
    }
}

static bool is_own_table_and_writable(long first_id, bool *is_own)
{
    struct pollfd change = {.fd = own.fd, .events = POLLPRI};
    pthread_mutex_lock(&own.mutex);
    if (poll(&change, 1, 0) != 0) {
        read_own_table();
    }
    *is_own = first_id == own.first_id;
    bool is_writable = *is_own && !own.has_read_only_view;
    pthread_mutex_unlock(&own.mutex);
    return is_writable;
}

/* ---- any table ---- */

/* Returns the part of `path` below the first `length` bytes of `directory`: "" or "/a/b". NULL if it is elsewhere. */
static const char *part_below(const char *directory, size_t length, const char *path)
{
    length = length == 1 ? 0 : length; /* the root */
    return strncmp(directory, path, length) == 0 && (path[length] == '\0' || path[length] == '/') ? path + length
                                                                                                  : NULL;
}

static bool add_mount(const struct mount_entry *entry, void *context)
{
    struct table *table = context;
    const char *mark = strstr(entry->root, DELETED_MARK);
    size_t root_length = mark != NULL ? (size_t)(mark - entry->root) : strlen(entry->root);
    const char *rest = entry->device == own.device ? part_below(entry->root, root_length, table->file) : NULL;
    struct mount mount = {.id = entry->id,
                          .parent_id = entry->parent_id,
                          .path_at = table->paths.length,
                          .shows_file = rest != NULL,
                          .is_read_only = entry->view_is_read_only,
                          .is_at_own_path = rest != NULL && strcmp(entry->path, own.mountpoint) == 0};
    if (strcmp(entry->path, "/") == 0) {
        table->has_own_root = entry->device == own.root.device && strcmp(entry->root, own.root.root) == 0;
    }
    buffer_append(&table->paths, entry->path, strlen(entry->path) + 1);
    if (rest != NULL) {
        mount.file_at = table->paths.length;
        buffer_append(&table->paths, entry->path, strcmp(entry->path, "/") != 0 ? strlen(entry->path) : 0);
        buffer_append(&table->paths, rest, strlen(rest) + 1);
    }
    buffer_append(&table->mounts, &mount, sizeof mount);
    return false;
}

/* True if the path of the file through `view` turns into another mount on its way, as after `mount --bind -r m m`. */
static bool is_covered(const struct mount *mounts, size_t count, const char *paths, const struct mount *view)
{
    const struct mount *current = view;
    const struct mount *child = NULL;
    /* The table can change while it is read, so the chain of parents may have a cycle. */
    for (size_t depth = 0; current != NULL && depth < count; depth++) {
        const char *way = paths + (child != NULL ? child->path_at : view->file_at);
        const struct mount *parent = NULL;
        for (const struct mount *other = mounts; other < mounts + count; other++) {
            const char *path = paths + other->path_at;
            if (other == current || other == child) {
                continue;
            }
            if (other->parent_id == current->id && part_below(path, strlen(path), way) != NULL) {
                return true;
            }
            parent = other->id == current->parent_id ? other : parent;
        }
        child = current;
        current = parent;
    }
    return false;
}

static bool lies_on_read_only_mount(const struct mount *mounts, size_t count, const struct mount *view)
{
    for (const struct mount *parent = mounts; parent < mounts + count; parent++) {
        if (parent->id == view->parent_id) {
            return parent->is_read_only && !parent->shows_file;
        }
    }
    return false;
}

static bool shows_only_read_only(const struct table *table, bool may_be_sandbox)
{
    const struct mount *mounts = (const void *)table->mounts.bytes;
    size_t count = table->mounts.length / sizeof *mounts;
    bool has_read_only = false;
    for (size_t i = 0; i < count; i++) {
        has_read_only = has_read_only || (mounts[i].shows_file && mounts[i].is_read_only);
    }
    for (size_t i = 0; i < count && has_read_only; i++) {
        const struct mount *view = &mounts[i];
        bool is_sandboxed = may_be_sandbox && view->is_at_own_path && lies_on_read_only_mount(mounts, count, view);
        bool is_writable = view->shows_file && (!view->is_read_only || is_sandboxed);
        if (is_writable && !is_covered(mounts, count, table->paths.chars, view)) {
            return false;
        }
    }
    return has_read_only;
}

bool caller_mounts_are_read_only(pid_t caller, const char *path)
{
    char name[48];
    (void)snprintf(name, sizeof name, "/proc/%ld/mountinfo", (long)caller);
    FILE *file = own.fd >= 0 ? fopen(name, "re") : NULL;
    if (file == NULL) {
        return false;
    }
    struct table table = {.file = path};
    bool is_own = false;
    bool is_read_only = !is_own_table_and_writable(first_id_in(fileno(file)), &is_own) &&
                        mount_table_walk_file(file, add_mount, &table) == ENOENT && !table.mounts.failed &&
                        !table.paths.failed && shows_only_read_only(&table, table.has_own_root && !is_own);
    buffer_free(&table.mounts);
    buffer_free(&table.paths);
    (void)fclose(file);
    return is_read_only;
}
