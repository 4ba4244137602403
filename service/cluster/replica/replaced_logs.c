#include "service/cluster/replica/replaced_logs.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/base/say.h"
#include "service/cluster/replica/replica_files.h"

#define NAME_BYTES 64
/* In the shard's folder. The files cannot all move at once, so they gather here before the folder gets its name. */
#define GATHERING "replaced.new"

/* Relative to the shard's folder. */
static void name_folder(const struct replica *replica, unsigned number, char path[NAME_BYTES])
{
    (void)snprintf(path, NAME_BYTES, "../.shard-%" PRIu64 ".replaced-%u", replica->id, number);
}

static const char *last_part(const char *path)
{
    return path + strlen("../");
}

static unsigned find_free_number(const struct replica *replica)
{
    char path[NAME_BYTES];
    unsigned number = 0;
    do
        name_folder(replica, ++number, path);
    while (faccessat(replica->files.shard_fd, path, F_OK, 0) == 0);
    return number;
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
    char path[NAME_BYTES];
    INVARIANT(replica->service->log == NULL);
    if (!node_files_have_log(files) && faccessat(files->shard_fd, GATHERING, F_OK, 0) != 0)
        return WALRUS_OK;
    name_folder(replica, find_free_number(replica), path);
    if (!gather(files) || !publish(files, last_part(path)))
        return node_files_failed("create", last_part(path), error);
    say(SAY_WARN, "this node's previous log stays in %s until you delete it", last_part(path));
    return WALRUS_OK;
}

bool replaced_logs_release(struct replica *replica)
{
    const struct cluster_config *config = &replica->config;
    const char *node_dir = config->order.is_placed ? config->order.node_dir : config->log.data_dir;
    const unsigned number = find_free_number(replica) - 1;
    char path[NAME_BYTES];
    /* A move that has failed leaves files which no fetch can free. */
    (void)snprintf(path, sizeof path, ".shard-%" PRIu64 "/" GATHERING, replica->id);
    (void)replica_files_remove_folder(node_dir, path, NULL);
    if (number == 0)
        return false;
    name_folder(replica, number, path);
    say(SAY_WARN, "deleting %s, because the disk has no room for both it and the new copy", last_part(path));
    return replica_files_remove_folder(node_dir, last_part(path), NULL) == WALRUS_OK;
}
