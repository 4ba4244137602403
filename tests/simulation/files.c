/* files.c - the nodes' files are real. Only the time of a sync, the free space and a dead process's locks are not. */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "network/cluster/replica/replica_files.h"
#include "network/remote/router/directory_calls.h"
#include "tests/simulation/stops.h"

#define BLOCK_BYTES 4096
#define DISK_BYTES ((uint64_t)64 << 30)
#define FILES_MAX 4096
#define OPEN_FOLDERS_MAX 8

static const struct sim_node *lockers[FILES_MAX]; /* by descriptor */

uint64_t files_sync_ns(const struct sim_node *node)
{
    return node->sync_ns / 2 + sim_below(node->sync_ns + 1);
}

/* A crash can come while the fiber waits, so each sync is a place at which a process may die. */
static int await_sync(int fd)
{
    struct sim_node *node = sim_own_node();
    if (node == NULL)
        return 0;
    const struct durable_write write = stops_before("a sync", 0);
    const uint64_t began_ns = sim.now_ns;
    sim_wake(&node->sync_ns);
    fiber_sleep_ns(files_sync_ns(node));
    power_note_sync(fd, began_ns);
    stops_after(write);
    return 0;
}

REPLACE(int, fsync, int fd)
{
    return await_sync(fd);
}

REPLACE(int, fdatasync, int fd)
{
    return await_sync(fd);
}

/* The product deletes the files of a copy in this way. A power cut does not bring them back. */
REPLACE(int, remove, const char *path)
{
    const struct durable_write write = stops_before("the removal of a copy's file", 0);
    int status = REAL(remove)(path);
    stops_after(write);
    return status;
}

/* Real blocks for a ballast or a segment file would take most of a run's time. */
REPLACE(int, fallocate64, int fd, int mode, off_t offset, off_t size)
{
    struct stat status;
    if (mode != 0)
        return REAL(fallocate64)(fd, mode, offset, size);
    if (sim_own_node() != NULL && sim_own_node()->free_bytes == 0) {
        errno = ENOSPC;
        return -1;
    }
    if (fstat(fd, &status) != 0)
        return -1;
    return status.st_size < offset + size ? ftruncate(fd, offset + size) : 0;
}

static int describe_disk(struct statvfs *disk)
{
    const struct sim_node *node = sim_own_node();
    uint64_t free_blocks = (node != NULL ? node->free_bytes : DISK_BYTES) / BLOCK_BYTES;
    *disk = (struct statvfs){.f_bsize = BLOCK_BYTES,
                             .f_frsize = BLOCK_BYTES,
                             .f_blocks = DISK_BYTES / BLOCK_BYTES,
                             .f_bfree = free_blocks,
                             .f_bavail = free_blocks};
    return 0;
}

REPLACE(int, fstatvfs64, int fd, struct statvfs *disk)
{
    (void)fd;
    return describe_disk(disk);
}

REPLACE(int, statvfs64, const char *path, struct statvfs *disk)
{
    (void)path;
    return describe_disk(disk);
}

REPLACE(int, flock, int fd, int operation)
{
    SIM_CHECK(fd < FILES_MAX, "too many open files");
    int status = REAL(flock)(fd, operation);
    if (status == 0)
        lockers[fd] = sim_own_node();
    return status;
}

/* A descriptor that was closed since may be another file by now, but then it holds no lock. */
void files_unlock_all(const struct sim_node *node)
{
    for (int fd = 0; fd < FILES_MAX; fd++) {
        if (lockers[fd] != node)
            continue;
        (void)REAL(flock)(fd, LOCK_UN);
        lockers[fd] = NULL;
    }
}

/* A start looks for the folders of all shards that a cluster can have, which would take too long here. */
REPLACE(void, replica_files_examine, const char *dir, uint64_t id, struct replica_files *files)
{
    const struct sim_node *node = sim_own_node();
    *files = (struct replica_files){0};
    if (id <= SIM_SHARDS_MAX)
        REAL(replica_files_examine)(dir, id, files);
    if (node == NULL || node->state != NODE_RUNNING || !files->has_folder || id == DIRECTORY_SHARD ||
        id != node->hidden_shard)
        return;
    *files = (struct replica_files){.has_folder = true, .is_unreadable = true, .was_member = files->was_member};
    sim_count("folders that cannot be read");
}

/* ---- what an operator does ---- */

static struct {
    size_t prefix_length;
    const char *to;
} copying;

/* Leaves the holes out, because a ballast is one. */
static bool copy_bytes(int from, int to, off_t size)
{
    for (off_t at = lseek(from, 0, SEEK_DATA); at >= 0; at = lseek(from, at, SEEK_DATA)) {
        off_t end = lseek(from, at, SEEK_HOLE);
        off_t to_at = at;
        if (copy_file_range(from, &at, to, &to_at, (size_t)(end - at), 0) <= 0)
            return false;
    }
    return ftruncate(to, size) == 0;
}

static int copy_one(const char *path, const struct stat *status, int type, struct FTW *place)
{
    char new_path[PATH_MAX];
    (void)place;
    (void)snprintf(new_path, sizeof new_path, "%s%s", copying.to, path + copying.prefix_length);
    if (type == FTW_D)
        return mkdir(new_path, 0700);
    int from = open(path, O_RDONLY | O_CLOEXEC);
    int to = open(new_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool is_copied = from >= 0 && to >= 0 && copy_bytes(from, to, status->st_size);
    close(from);
    close(to);
    return is_copied ? 0 : -1;
}

void files_copy_tree(const char *from, const char *to)
{
    copying.prefix_length = strlen(from);
    copying.to = to;
    SIM_CHECK(nftw(from, copy_one, OPEN_FOLDERS_MAX, FTW_PHYS) == 0, "cannot copy %s: %s", from, strerror(errno));
}

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *place)
{
    (void)status, (void)type, (void)place;
    return REAL(remove)(path);
}

void files_remove_tree(const char *path)
{
    bool is_gone = nftw(path, remove_one, OPEN_FOLDERS_MAX, FTW_DEPTH | FTW_PHYS) == 0 || errno == ENOENT;
    SIM_CHECK(is_gone, "cannot remove %s: %s", path, strerror(errno));
}
