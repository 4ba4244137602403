/*
 * folders.c - remembers each change of a name until its folder is synced, so that a power cut can take it back.
 *
 * Every change is a move. A new file comes from the trash, and a removed or replaced one goes there, so it keeps its
 * inode. As on a file system with a journal, a power cut loses the newest changes and reorders none.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <utlist.h>

#include "tests/simulation/stops.h"

struct place {
    int folder_fd; /* AT_FDCWD: the trash; `name` is then a whole path */
    ino_t folder;
    char name[NAME_MAX + 1];
};

struct move {
    struct move *prev, *next;
    const struct sim_node *node;
    const struct fiber *fiber;
    uint64_t moved_ns;
    struct place from, to;
    ino_t inode;
    bool is_new_folder;
    bool has_replaced; /* the move before it has made room, and is a part of the same rename */
};

static struct move *moves; /* the newest first */

int REAL(renameat)(int from_fd, const char *from, int to_fd, const char *to);
int REAL(openat64)(int folder_fd, const char *path, int flags, ...);

static struct place place_in_trash(void)
{
    static unsigned count;
    struct place place = {.folder_fd = AT_FDCWD};
    (void)snprintf(place.name, sizeof place.name, "%s/trash-%u", sim.dir, ++count);
    return place;
}

static bool is_trash(const struct place *place)
{
    return place->folder_fd == AT_FDCWD;
}

/* It has a descriptor of its own, because the folder may get another name. */
static struct place place_of(int folder_fd, const char *path)
{
    struct place place;
    struct stat status;
    char folder[PATH_MAX] = ".";
    const char *slash = strrchr(path, '/');
    if (slash != NULL)
        (void)snprintf(folder, sizeof folder, "%.*s", (int)(slash - path), path);
    (void)snprintf(place.name, sizeof place.name, "%s", slash != NULL ? slash + 1 : path);
    place.folder_fd = REAL(openat64)(folder_fd, folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    SIM_CHECK(place.folder_fd >= 0 && fstat(place.folder_fd, &status) == 0, "cannot open the folder of %s", path);
    place.folder = status.st_ino;
    return place;
}

/* 0 if the name does not exist. */
static ino_t inode_at(int folder_fd, const char *path)
{
    struct stat status;
    return fstatat(folder_fd, path, &status, AT_SYMLINK_NOFOLLOW) == 0 ? status.st_ino : 0;
}

/* After the move. */
static struct move *remember(struct place from, struct place to)
{
    struct move *move = sim_allocate(sizeof *move);
    *move = (struct move){.node = sim_own_node(),
                          .fiber = fiber_self(),
                          .moved_ns = sim.now_ns,
                          .from = from,
                          .to = to,
                          .inode = inode_at(to.folder_fd, to.name)};
    DL_PREPEND(moves, move);
    return move;
}

static void forget(struct move *move)
{
    if (!is_trash(&move->from))
        close(move->from.folder_fd);
    if (is_trash(&move->to))
        (void)unlink(move->to.name);
    else
        close(move->to.folder_fd);
    DL_DELETE(moves, move);
    free(move);
}

/* ---- syncs and power cuts ---- */

/* Linux stores the name of a new folder with the folder's first sync. */
static bool is_stored_with(const struct move *move, ino_t folder)
{
    return move->from.folder == folder || move->to.folder == folder || (move->is_new_folder && move->inode == folder);
}

void folders_note_sync(ino_t folder, uint64_t began_ns)
{
    struct move *next = NULL;
    for (struct move *move = moves; move != NULL; move = next) {
        next = move->next;
        if (move->moved_ns <= began_ns && is_stored_with(move, folder))
            forget(move);
    }
}

void folders_sync_all(const struct sim_node *node)
{
    struct move *next = NULL;
    for (struct move *move = moves; move != NULL; move = next) {
        next = move->next;
        if (move->node == node)
            forget(move);
    }
}

/* Otherwise the bug would show only in a power cut before the next sync of that folder. */
void folders_check_idle(void)
{
    for (const struct move *move = moves; move != NULL; move = move->next)
        SIM_CHECK(move->fiber != fiber_self() || !move->has_replaced,
                  "a thread has replaced '%s', and goes on without a sync of its folder", move->to.name);
}

static bool is_place(const struct place *place, ino_t folder, const char *name)
{
    return place->folder == folder && strcmp(place->name, name) == 0;
}

bool folders_has_unsynced_change(int folder_fd, const char *name)
{
    const ino_t folder = inode_at(folder_fd, ".");
    for (const struct move *move = moves; move != NULL; move = move->next) {
        if (is_place(&move->from, folder, name) || is_place(&move->to, folder, name))
            return true;
    }
    return false;
}

/* A fault, or a later change that is durable, may have used one of the two names since. */
static void undo(const struct move *move)
{
    if (inode_at(move->to.folder_fd, move->to.name) != move->inode ||
        renameat2(move->to.folder_fd, move->to.name, move->from.folder_fd, move->from.name, RENAME_NOREPLACE) != 0)
        return;
    sim_note("the power cut moves '%s' back to '%s'", move->to.name, move->from.name);
    sim_count("changes of names lost in a power cut");
}

void folders_take_back(const struct sim_node *node)
{
    const unsigned stop_percent = sim_percent(50) ? 0 : 30;
    bool is_within_rename = false;
    for (const struct move *move = moves; move != NULL; move = move->next) {
        if (move->node != node)
            continue;
        if (!is_within_rename && sim_percent(stop_percent))
            return;
        undo(move);
        is_within_rename = move->has_replaced;
    }
}

/* ---- the calls that change names ---- */

void folders_note_creation(int folder_fd, const char *path)
{
    if (power_is_watching())
        (void)remember(place_in_trash(), place_of(folder_fd, path));
}

REPLACE(int, openat64, int folder_fd, const char *path, int flags, ...)
{
    va_list arguments;
    va_start(arguments, flags);
    const mode_t mode = (flags & O_CREAT) != 0 ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    const bool creates = (flags & O_CREAT) != 0 && power_is_watching() && inode_at(folder_fd, path) == 0;
    int fd = REAL(openat64)(folder_fd, path, flags, mode);
    if (fd >= 0 && creates)
        folders_note_creation(folder_fd, path);
    return fd;
}

REPLACE(int, mkdirat, int folder_fd, const char *path, mode_t mode)
{
    int status = REAL(mkdirat)(folder_fd, path, mode);
    if (status == 0 && power_is_watching())
        remember(place_in_trash(), place_of(folder_fd, path))->is_new_folder = true;
    return status;
}

/* False if the name is not that of a plain file. */
static bool move_to_trash(int folder_fd, const char *path)
{
    struct stat status;
    if (fstatat(folder_fd, path, &status, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(status.st_mode))
        return false;
    const struct place trash = place_in_trash();
    SIM_CHECK(REAL(renameat)(folder_fd, path, trash.folder_fd, trash.name) == 0, "cannot keep %s", path);
    (void)remember(place_of(folder_fd, path), trash);
    return true;
}

REPLACE(int, unlinkat, int folder_fd, const char *path, int flags)
{
    if (inode_at(folder_fd, path) == 0)
        return REAL(unlinkat)(folder_fd, path, flags);
    const struct durable_write write = stops_before("an unlink", 0);
    const bool is_kept = flags == 0 && power_is_watching() && move_to_trash(folder_fd, path);
    int status = is_kept ? 0 : REAL(unlinkat)(folder_fd, path, flags);
    stops_after(write);
    return status;
}

static int rename_and_remember(int from_fd, const char *from, int to_fd, const char *to)
{
    const ino_t inode = inode_at(from_fd, from);
    const bool replaces = inode != 0 && move_to_trash(to_fd, to);
    /* Only a power cut in the next moment would show this, as a file that has lost both its old and its new bytes. */
    SIM_CHECK(!replaces || !power_has_unsynced_writes(inode), "'%s' replaces '%s' before it is synced", from, to);
    int status = REAL(renameat)(from_fd, from, to_fd, to);
    SIM_CHECK(status == 0 || !replaces, "cannot rename %s: %s", from, strerror(errno));
    if (status == 0)
        remember(place_of(from_fd, from), place_of(to_fd, to))->has_replaced = replaces;
    return status;
}

REPLACE(int, renameat, int from_fd, const char *from, int to_fd, const char *to)
{
    const struct durable_write write = stops_before("a rename", 0);
    int status =
        power_is_watching() ? rename_and_remember(from_fd, from, to_fd, to) : REAL(renameat)(from_fd, from, to_fd, to);
    stops_after(write);
    return status;
}
