#include "network/cluster/replica/replica_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <ftw.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "network/remote/router/directory_calls.h"

#define NAME_BYTES 64
#define DELETED ".deleted"
/* The first shard's folder has this name while it collects its log from the data directory. */
#define GATHERING ".shard-1.gathering"
#define OPEN_FOLDERS_MAX 8

/* See "Files" in docs/internals/format.md. Anything else in the data directory is not the shard's. */
static const char *const log_files[] = {
    "catalog",  "cursors",   "queue.state", ".notes",      "acknowledged", "segment-????????????????",
    "journal",  "mark",      ".rollback",   ".incoming-*", ".point",       ".history",
    ".ballast", ".ballast-*"};

static bool has_file(const char *dir, const char *name)
{
    char path[PATH_MAX];
    return snprintf(path, sizeof path, "%s/%s", dir, name) < (int)sizeof path && access(path, F_OK) == 0;
}

static void name_folder(uint64_t id, char name[NAME_BYTES])
{
    (void)snprintf(name, NAME_BYTES, ".shard-%" PRIu64, id);
}

/* After the conversion, a crash can leave a new folder without its `log`. That one has none of a replica's files. */
static bool has_first_log_at_top(const char *dir)
{
    if (!has_file(dir, ".shard-1") || has_file(dir, ".shard-1/log"))
        return false;
    return !replica_files_are_marked(dir) || has_file(dir, "catalog") || has_file(dir, ".shard-1/identity") ||
           has_file(dir, ".shard-1/identity.copy") || has_file(dir, ".shard-1/image");
}

void replica_files_log_dir(const char *dir, uint64_t id, char log_dir[PATH_MAX])
{
    if (id == FIRST_SHARD && has_first_log_at_top(dir))
        (void)snprintf(log_dir, PATH_MAX, "%s", dir);
    else
        (void)snprintf(log_dir, PATH_MAX, "%s/.shard-%" PRIu64 "/log", dir, id);
}

void replica_files_examine(const char *dir, uint64_t id, struct replica_files *files)
{
    char path[PATH_MAX];
    bool is_damaged = false;
    *files = (struct replica_files){0};
    (void)snprintf(path, sizeof path, "%s/.shard-%" PRIu64, dir, id);
    struct node_files open_files = {.shard_fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
    if (open_files.shard_fd < 0)
        return;
    replica_files_log_dir(dir, id, path);
    open_files.data_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    files->is_unreadable = open_files.data_fd < 0 && errno != ENOENT;
    if (node_files_read_identity(&open_files, &files->identity, &is_damaged, NULL) != WALRUS_OK)
        files->is_unreadable = true;
    files->has_folder = true;
    files->has_log = node_files_have_log(&open_files);
    files->was_member = is_damaged || files->identity.group_id != 0 || node_files_were_member(&open_files);
    node_files_close(&open_files);
}

static bool is_log_file(const char *name)
{
    for (size_t i = 0; i < sizeof log_files / sizeof log_files[0]; i++) {
        char rewrite[NAME_BYTES];
        (void)snprintf(rewrite, sizeof rewrite, "%s.new", log_files[i]);
        if (fnmatch(log_files[i], name, 0) == 0 || strcmp(rewrite, name) == 0)
            return true;
    }
    return false;
}

bool replica_files_move_log(int from_fd, int to_fd)
{
    struct dirent **entries = NULL;
    const int count = scandirat(from_fd, ".", &entries, NULL, alphasort);
    bool is_moved = count >= 0;
    for (int i = 0; i < count; i++) {
        const char *name = entries[i]->d_name;
        if (is_moved && is_log_file(name))
            is_moved = renameat(from_fd, name, to_fd, name) == 0 || errno == ENOENT;
        free(entries[i]);
    }
    free((void *)entries);
    return is_moved && fsync(to_fd) == 0;
}

/* Moves the first shard's log into its folder, which then is like any other. */
static bool gather_first(DIR *top)
{
    int fd = dirfd(top);
    if (mkdirat(fd, GATHERING "/log", 0700) != 0 && errno != EEXIST)
        return false;
    int log_fd = openat(fd, GATHERING "/log", O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    const bool is_moved = log_fd >= 0 && replica_files_move_log(fd, log_fd) &&
                          renameat(fd, GATHERING, fd, ".shard-1") == 0 && fsync(fd) == 0;
    if (log_fd >= 0)
        close(log_fd);
    return is_moved;
}

static enum walrus_code rename_folder(const char *dir, uint64_t id, const char *suffix, struct walrus_error *error)
{
    char name[NAME_BYTES];
    char new_name[2 * NAME_BYTES];
    char log_dir[PATH_MAX];
    name_folder(id, name);
    (void)snprintf(new_name, sizeof new_name, "%s%s", name, suffix);
    replica_files_log_dir(dir, id, log_dir);
    DIR *top = opendir(dir);
    bool is_done = top != NULL;
    /*
     * This log's files lie in the data directory itself, and cannot all move at once. The name GATHERING tells the next
     * start to finish the move.
     */
    if (is_done && strcmp(log_dir, dir) == 0)
        is_done = renameat(dirfd(top), name, dirfd(top), GATHERING) == 0 && fsync(dirfd(top)) == 0 && gather_first(top);
    is_done = is_done && renameat(dirfd(top), name, dirfd(top), new_name) == 0 && fsync(dirfd(top)) == 0;
    enum walrus_code code = is_done ? WALRUS_OK : node_files_failed("rename", name, error);
    if (top != NULL)
        (void)closedir(top);
    return code;
}

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *place)
{
    (void)status, (void)type, (void)place;
    return remove(path);
}

enum walrus_code replica_files_remove_folder(const char *dir, const char *name, struct walrus_error *error)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    if (nftw(path, remove_one, OPEN_FOLDERS_MAX, FTW_DEPTH | FTW_PHYS | FTW_MOUNT) == 0 || errno == ENOENT)
        return WALRUS_OK;
    return node_files_failed("remove", path, error);
}

static enum walrus_code remove_deleted(const char *dir, uint64_t id, struct walrus_error *error)
{
    char name[NAME_BYTES];
    (void)snprintf(name, sizeof name, ".shard-%" PRIu64 DELETED, id);
    return replica_files_remove_folder(dir, name, error);
}

/*
 * The folder gets another name before its files go. Otherwise a crash could leave a part of it, which the next start
 * would take for a member with damaged files.
 */
enum walrus_code replica_files_delete(const char *dir, uint64_t id, struct walrus_error *error)
{
    enum walrus_code code = remove_deleted(dir, id, error);
    if (code == WALRUS_OK)
        code = rename_folder(dir, id, DELETED, error);
    return code == WALRUS_OK ? remove_deleted(dir, id, error) : code;
}

enum walrus_code replica_files_set_aside(const char *dir, uint64_t id, uint64_t group_id, struct walrus_error *error)
{
    char suffix[NAME_BYTES];
    (void)snprintf(suffix, sizeof suffix, ".%016" PRIx64, group_id);
    return rename_folder(dir, id, suffix, error);
}

enum walrus_code replica_files_tidy(const char *dir, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    if (has_file(dir, GATHERING)) {
        DIR *top = opendir(dir);
        code = top != NULL && gather_first(top) ? WALRUS_OK : node_files_failed("complete", GATHERING, error);
        if (top != NULL)
            (void)closedir(top);
    }
    for (uint64_t id = 0; code == WALRUS_OK && id <= SHARDS_MAX; id++)
        code = remove_deleted(dir, id, error);
    return code;
}

bool replica_files_are_marked(const char *dir)
{
    return has_file(dir, SHARDED_MARKER);
}

enum walrus_code replica_files_mark(const char *dir, struct walrus_error *error)
{
    struct node_files files = {.data_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC), .shard_fd = -1};
    int fd = openat(files.data_fd, SHARDED_MARKER, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    enum walrus_code code =
        fd >= 0 ? node_files_mark_replica(&files, error) : node_files_failed("create", SHARDED_MARKER, error);
    if (fd >= 0)
        close(fd);
    node_files_close(&files);
    return code;
}
