#include "fs/process/mountpoint.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/base/shell_word.h"
#include "service/base/signals.h"
#include "service/host/mount_table.h"

#define FUSE_DEVICE "/dev/fuse"

/* How long a daemon has to say that it is there. */
#define ANSWER_MS 1000
/* How long one that was told to end has to do so. */
#define END_WAIT_MS 1000
#define END_LOOK_MS 20

/* What a mount says whose daemon has died, or is just being taken apart by the kernel. */
static bool is_death(int status)
{
    return status == ENOTCONN || status == ECONNABORTED || status == ECANCELED;
}

/*
 * Only the parent is resolved when the last component is a dead mount: nothing can be asked of that. NULL with errno.
 */
static char *absolute_path(const char *path)
{
    char *resolved = realpath(path, NULL);
    if (resolved != NULL || !is_death(errno)) {
        return resolved;
    }
    char *copy_for_directory = strdup(path);
    char *copy_for_name = strdup(path);
    char *parent = copy_for_directory != NULL ? realpath(dirname(copy_for_directory), NULL) : NULL;
    if (parent == NULL || copy_for_name == NULL ||
        asprintf(&resolved, "%s/%s", strcmp(parent, "/") == 0 ? "" : parent, basename(copy_for_name)) < 0) {
        resolved = NULL;
    }
    free(parent);
    free(copy_for_name);
    free(copy_for_directory);
    return resolved;
}

static bool unmount_lazily(const char *path)
{
    if (umount2(path, MNT_DETACH | UMOUNT_NOFOLLOW) == 0) {
        return true;
    }
    if (errno != EPERM) {
        return false;
    }
    pid_t child = fork();
    if (child == 0) {
        execlp("fusermount3", "fusermount3", "-u", "-z", "-q", "--", path, (char *)NULL);
        _exit(127);
    }
    int status = -1;
    return child > 0 && waitpid(child, &status, 0) == child && WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

/* stat(2) that a dead mount does not answer from what the kernel remembers of it. */
static int look_at(const char *path, struct stat *st)
{
    if (stat(path, st) != 0) {
        return -1;
    }
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0) {
        close(fd);
    }
    return fd < 0 && is_death(errno) ? -1 : 0;
}

int mountpoint_take_dead_away(const char *path)
{
    struct stat st;
    (void)unmount_lazily(path); /* fails, too, where a daemon that was told to end has just done that */
    if (look_at(path, &st) != 0 && is_death(errno)) {
        report("cannot remove the dead mount on %s; run: fusermount3 -u %s", path, SHELL_OPERAND(path));
        return EX_UNAVAILABLE;
    }
    return 0;
}

/*
 * A daemon that was killed needs a moment to end, in which the kernel goes on with what it remembers of the mount; this
 * it asks the daemon each time. By a process of its own: one that is stopped does not answer, nor does who waits for it
 * end.
 */
static bool is_dying(const char *path)
{
    struct statvfs figures;
    int ends[2];
    char dying = 0;
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return false;
    }
    pid_t child = fork();
    if (child == 0) {
        dying = statvfs(path, &figures) != 0 && is_death(errno);
        _exit(write(ends[1], &dying, 1) == 1 ? 0 : 1);
    }
    close(ends[1]);
    struct pollfd answer = {.fd = ends[0], .events = POLLIN};
    if (child > 0 && poll(&answer, 1, ANSWER_MS) == 1 && read(ends[0], &dying, 1) == 1) {
        (void)waitpid(child, NULL, 0);
    } else if (child > 0) {
        (void)signal_process(child, SIGKILL);
    }
    close(ends[0]);
    return dying != 0;
}

/*
 * What a program has appended while nothing was mounted is in an ordinary file, which the mount would hide. Folders, empty
 * files, hidden names and the lost+found of a file system have no lines that were meant for a topic.
 */
static int check_hides_nothing(char *path)
{
    FTS *tree = fts_open((char *[]){path, nullptr}, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, nullptr);
    int code = 0;
    for (FTSENT *item; tree != nullptr && code == 0 && (item = fts_read(tree)) != nullptr;) {
        const bool is_hidden = item->fts_name[0] == '.' || strcmp(item->fts_name, "lost+found") == 0;
        if (item->fts_level > FTS_ROOTLEVEL && is_hidden) {
            (void)fts_set(tree, item, FTS_SKIP);
        } else if (item->fts_info == FTS_F && item->fts_statp->st_size > 0) {
            report("cannot mount on %s: the mount would hide '%s'; move the files away, mount, and append to its topic "
                   "each file that was written while the log was not mounted",
                   path, item->fts_path + strlen(path) + (strcmp(path, "/") != 0));
            code = EX_UNAVAILABLE;
        }
    }
    if (tree != nullptr) {
        (void)fts_close(tree);
    }
    return code;
}

/* `walrusfs data` without a mount point would hide the log in it, and make a new one. */
static bool holds_log(const char *path)
{
    char name[PATH_MAX];
    snprintf(name, sizeof name, "%s/catalog", path);
    bool has_catalog = access(name, F_OK) == 0;
    snprintf(name, sizeof name, "%s/lock", path);
    return has_catalog && access(name, F_OK) == 0;
}

static bool lies_in(const char *inner, const char *outer)
{
    size_t length = strlen(outer);
    return strncmp(inner, outer, length) == 0 && (inner[length] == '\0' || inner[length] == '/');
}

/* What is at the path. A mount of ours: `found` says of which log, and `dead` whether it has no daemon any more. */
struct place {
    int silence; /* errno: the path does not say what it is; 0: `st` has it */
    struct stat st;
    bool ours;
    bool dead;
    struct mount_entry found;
};

static void look(const char *path, struct place *place)
{
    place->silence = look_at(path, &place->st) != 0 ? errno : 0;
    place->ours = mount_table_find(path, &place->found) && place->found.is_walrus;
    place->dead = place->ours && (is_death(place->silence) || (place->silence == 0 && is_dying(path)));
}

/* Who is started right after the daemon before him was told to end does not meet that any more. */
static void look_until_settled(const char *path, struct place *place)
{
    uint64_t end_ms = monotonic_ms() + END_WAIT_MS;
    do {
        look(path, place);
        bool ending = (place->ours && !place->dead) || (!place->ours && is_death(place->silence));
        if (!ending) {
            return;
        }
        sleep_ms(END_LOOK_MS);
    } while (monotonic_ms() < end_ms);
}

static int judge(const char *path, const struct place *place)
{
    if (place->dead) {
        return 0;
    }
    if (place->silence != 0) {
        report("cannot mount on %s: %s", path,
               is_death(place->silence) ? "a dead mount of another file system is there; unmount it first"
                                        : strerror(place->silence));
        return is_death(place->silence) ? EX_UNAVAILABLE : EX_NOINPUT;
    }
    if (!S_ISDIR(place->st.st_mode)) {
        report("cannot mount on %s: not a directory", path);
        return EX_NOINPUT;
    }
    /* A second mount would hide the first one, whose readers and writers go on with a log that nobody sees any more. */
    if (place->ours) {
        report("cannot mount on %s: the log in %s is mounted there; unmount it first: walrus umount %s", path,
               place->found.source, SHELL_OPERAND(path));
        return EX_UNAVAILABLE;
    }
    if (holds_log(path)) {
        report("cannot mount on %s: the mount would hide the log in it; to mount that log, run: walrusfs %s MOUNTPOINT", path, path);
        return EX_USAGE;
    }
    return 0;
}

int mountpoint_prepare(char **mountpoint, const char *data_dir, bool *dead)
{
    struct place place;
    char *path = absolute_path(*mountpoint);
    if (path == NULL) {
        report("cannot mount on %s: %s", *mountpoint, strerror(errno));
        return EX_NOINPUT;
    }
    free(*mountpoint);
    *mountpoint = path;
    look_until_settled(path, &place);
    *dead = place.dead;
    int code = judge(path, &place);
    if (code != 0) {
        return code;
    }
    if (lies_in(path, data_dir) || lies_in(data_dir, path)) {
        report("the data directory %s and the mount point %s must not contain each other", data_dir, path);
        return EX_USAGE;
    }
    if (access(FUSE_DEVICE, F_OK) != 0) {
        report("cannot use %s: %s; run modprobe fuse, or start the container with --device /dev/fuse", FUSE_DEVICE,
               strerror(errno));
        return EX_UNAVAILABLE;
    }
    /* fusermount3 opens it with the rights of whoever calls it. */
    if (access(FUSE_DEVICE, R_OK | W_OK) != 0) {
        int status = errno;
        report("cannot use %s: %s; mounting needs read and write access to it (its usual mode is 666)", FUSE_DEVICE,
               strerror(status));
        return status == EACCES || status == EPERM ? EX_NOPERM : EX_UNAVAILABLE;
    }
    return *dead ? 0 : check_hides_nothing(path);
}

int mountpoint_is_where_it_was(const char *path)
{
    char *now = realpath(path, NULL);
    int status = now == NULL ? errno : 0;
    bool same = now != NULL && strcmp(now, path) == 0;
    free(now);
    if (!same) {
        report("cannot mount on %s: %s", path, status != 0 ? strerror(status) : "the path changed while the log was opened");
    }
    return same ? 0 : EX_NOINPUT;
}

int mountpoint_remount(const char *mountpoint, bool read_only)
{
    static const struct {
        unsigned long told;
        unsigned long flag;
    } kept[] = {{ST_NOSUID, MS_NOSUID}, {ST_NODEV, MS_NODEV}, {ST_NOEXEC, MS_NOEXEC}, {ST_NOATIME, MS_NOATIME}};
    unsigned long flags = MS_REMOUNT | (read_only ? MS_RDONLY : 0);
    struct statvfs figures;
    struct mount_entry found;
    char *path = absolute_path(mountpoint);
    int code = 0;
    if (path == NULL || !mount_table_find(path, &found) || !found.is_walrus || statvfs(path, &figures) != 0) {
        report("cannot remount %s: no log is mounted there", mountpoint);
        free(path);
        return EX_UNAVAILABLE;
    }
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++) {
        flags |= (figures.f_flag & kept[i].told) != 0 ? kept[i].flag : 0;
    }
    if (mount("none", path, NULL, flags, NULL) != 0) {
        int status = errno;
        report("cannot remount %s: %s%s", path, strerror(status),
               status == EBUSY   ? "; files are open there for writing, so close them first"
               : status == EPERM ? "; only root may remount, so unmount and mount again"
                                 : "");
        code = status == EPERM ? EX_NOPERM : EX_UNAVAILABLE;
    }
    free(path);
    return code;
}
