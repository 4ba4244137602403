#include "network/cluster/replica/replaced_logs.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/base/say.h"
#include "network/cluster/replica/replica_files.h"

#define NAME_BYTES 64
/* In the shard's folder. The files cannot all move at once, so they gather here before the folder gets its name. */
#define GATHERING "replaced.new"

struct folders {
    unsigned count;
    uint64_t newest; /* the highest number, or 0 */
};

static void name_folder(const struct replica *replica, uint64_t number, char name[NAME_BYTES])
{
    (void)snprintf(name, NAME_BYTES, ".shard-%" PRIu64 ".replaced-%" PRIu64, replica->id, number);
}

/* The operator may have deleted or renamed any of them. */
static struct folders find_folders(const struct replica *replica)
{
    struct folders found = {0};
    struct dirent **entries = NULL;
    const int count = scandirat(replica->files.shard_fd, "..", &entries, NULL, alphasort);
    for (int i = 0; i < count; i++) {
        char name[NAME_BYTES];
        const char *dash = strrchr(entries[i]->d_name, '-');
        const uint64_t number = dash != NULL ? strtoull(dash + 1, NULL, 10) : 0;
        name_folder(replica, number, name);
        if (number != 0 && strcmp(name, entries[i]->d_name) == 0) {
            found.count++;
            found.newest = MAX(found.newest, number);
        }
        free(entries[i]);
    }
    free((void *)entries);
    return found;
}

static const char *node_dir(const struct replica *replica)
{
    return replica->config.order.is_placed ? replica->config.order.node_dir : replica->config.log.data_dir;
}

static bool delete_folder(const struct replica *replica, uint64_t number, const char *why)
{
    char name[NAME_BYTES];
    name_folder(replica, number, name);
    say(SAY_WARN, "deleting %s, because %s", name, why);
    return replica_files_remove_folder(node_dir(replica), name, NULL) == WALRUS_OK;
}

static bool gather(const struct node_files *files)
{
    if (mkdirat(files->shard_fd, GATHERING, 0700) != 0 && errno != EEXIST)
        return false;
    int folder_fd = openat(files->shard_fd, GATHERING, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (folder_fd < 0)
        return false;
    const bool is_moved =
        fsync(files->shard_fd) == 0 && replica_files_move_log(files->data_fd, folder_fd) && fsync(files->data_fd) == 0;
    close(folder_fd);
    return is_moved;
}

static bool publish(const struct node_files *files, const char *name)
{
    int top_fd = openat(files->shard_fd, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (top_fd < 0)
        return false;
    const bool is_renamed =
        renameat(files->shard_fd, GATHERING, top_fd, name) == 0 && fsync(top_fd) == 0 && fsync(files->shard_fd) == 0;
    close(top_fd);
    return is_renamed;
}

enum walrus_code replaced_logs_add(struct replica *replica, struct walrus_error *error)
{
    const struct node_files *files = &replica->files;
    char name[NAME_BYTES];
    INVARIANT(replica->service->log == NULL);
    if (!node_files_have_log(files) && faccessat(files->shard_fd, GATHERING, F_OK, 0) != 0)
        return WALRUS_OK;
    const struct folders earlier = find_folders(replica);
    name_folder(replica, earlier.newest + 1, name);
    if (!gather(files) || !publish(files, name))
        return node_files_failed("create", name, error);
    say(SAY_WARN, "this node's previous log stays in %s; delete it when you no longer need it", name);
    /* A node that is outvoted again and again must not fill its disk. The first log shows how that began. */
    if (earlier.count > 1)
        (void)delete_folder(replica, earlier.newest, "only the first and the newest such log stay");
    return WALRUS_OK;
}

bool replaced_logs_release(struct replica *replica)
{
    const uint64_t newest = find_folders(replica).newest;
    char path[NAME_BYTES];
    /* A move that has failed leaves files which no fetch can free. */
    (void)snprintf(path, sizeof path, ".shard-%" PRIu64 "/" GATHERING, replica->id);
    (void)replica_files_remove_folder(node_dir(replica), path, NULL);
    return newest != 0 && delete_folder(replica, newest, "the disk has no room for both it and the new copy");
}
