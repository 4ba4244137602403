#include "fs/process/own_paths.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "service/host/mount_table.h"

#define LINKS_MAX 40 /* as in the kernel */

struct place {
    const char *path;
    bool is_mounted; /* then any file of `device` is in the mount */
    dev_t device;
    uint64_t inode; /* of the bare mount point; 0: unknown */
};

struct walk {
    char done[PATH_MAX]; /* without links; empty for the root */
    char rest[2 * PATH_MAX];
};

static bool look(const char *path, struct statx *st)
{
    const int flags = AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT | AT_STATX_DONT_SYNC;
    return statx(AT_FDCWD, path, flags, STATX_TYPE | STATX_INO, st) == 0;
}

static struct place find_place(const char *mountpoint)
{
    struct mount_entry mount;
    struct statx st;
    if (mount_table_find(mountpoint, &mount) && mount.is_walrus)
        return (struct place){.path = mountpoint, .is_mounted = true, .device = mount.device};
    if (!look(mountpoint, &st))
        return (struct place){.path = mountpoint};
    return (struct place){
        .path = mountpoint, .device = makedev(st.stx_dev_major, st.stx_dev_minor), .inode = st.stx_ino};
}

static bool is_in_place(const struct place *place, const struct statx *st)
{
    if (makedev(st->stx_dev_major, st->stx_dev_minor) != place->device)
        return false;
    return place->is_mounted || st->stx_ino == place->inode;
}

static void go_up(struct walk *walk)
{
    char *slash = strrchr(walk->done, '/');
    if (slash != NULL)
        *slash = '\0';
}

/* Moves the next name from the rest to the part that is done. False at the end, or if the path gets too long. */
static bool step(struct walk *walk)
{
    char name[NAME_MAX + 1];
    const char *start = walk->rest + strspn(walk->rest, "/");
    size_t length = strcspn(start, "/");
    size_t done_length = strlen(walk->done);
    if (length == 0 || length > NAME_MAX || done_length + length + 2 > sizeof walk->done)
        return false;
    (void)snprintf(name, sizeof name, "%.*s", (int)length, start);
    memmove(walk->rest, start + length, strlen(start + length) + 1);
    if (strcmp(name, "..") == 0)
        go_up(walk);
    else if (strcmp(name, ".") != 0)
        (void)snprintf(walk->done + done_length, sizeof walk->done - done_length, "/%s", name);
    return true;
}

/* Replaces the last name, which is a link, by its target. */
static bool follow(struct walk *walk)
{
    char target[PATH_MAX];
    ssize_t length = readlink(walk->done, target, sizeof target);
    size_t rest_bytes = strlen(walk->rest) + 1;
    if (length <= 0 || (size_t)length + rest_bytes > sizeof walk->rest)
        return false;
    memmove(walk->rest + length, walk->rest, rest_bytes);
    memcpy(walk->rest, target, (size_t)length);
    go_up(walk);
    if (target[0] == '/')
        walk->done[0] = '\0';
    return true;
}

/* A path that cannot be resolved stays outside, because opening it fails at the same step. */
static bool enters(const char *directory, const char *path, const char *mountpoint)
{
    char current[PATH_MAX];
    struct walk walk = {.done = ""};
    struct statx st;
    if (path == NULL || mountpoint == NULL)
        return false;
    if (path[0] == '/')
        directory = "";
    else if (directory == NULL && (directory = getcwd(current, sizeof current)) == NULL)
        return false;
    (void)snprintf(walk.rest, sizeof walk.rest, "%s/%s", directory, path);
    const struct place place = find_place(mountpoint);
    for (unsigned links = 0; links <= LINKS_MAX && step(&walk);) {
        if (strcmp(walk.done, place.path) == 0)
            return true;
        if (!look(walk.done[0] != '\0' ? walk.done : "/", &st))
            return false;
        if (is_in_place(&place, &st))
            return true;
        if (S_ISLNK(st.stx_mode) && !follow(&walk))
            return false;
        links += S_ISLNK(st.stx_mode);
    }
    return false;
}

bool own_paths_enter_mount(const char *path, const char *mountpoint)
{
    return enters(NULL, path, mountpoint);
}

const char *own_paths_hidden_config(const struct fs_options *options)
{
    const char *path = options->config_text != NULL ? options->config_text : CONFIG_DEFAULT_PATH;
    return strcmp(path, "none") != 0 && enters(NULL, path, options->mountpoint) ? path : NULL;
}

const char *own_paths_hidden_input(const struct fs_options *options, const char *directory)
{
    const char *credential = options->is_remote ? options_extra(options, "credential") : NULL;
    return enters(directory, credential, options->mountpoint) ? credential : own_paths_hidden_config(options);
}
