#include "network/cluster/replica/witness.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "service/base/crc.h"

#define NAME "witness"
#define NEW_NAME "witness.new"
#define SEAL_BYTES ((uint64_t)128 << 10) /* more than a block of any file system */

/* A witness of version 0.2.2 has only the first part. Each sum covers the rest of its part. */
enum {
    AT_SUM = 0,
    AT_INDEX = 8,
    AT_TERM = 16,
    AT_VOTE = 24,
    AT_INODE = 32,
    AT_BIRTH = 40,
    FIRST_PART_BYTES = 48,
    AT_SECOND_SUM = 48,
    AT_SEALED = 56,
    AT_CLUSTER = 64,
    AT_NODE = 72,
    AT_LOG = 80,
    AT_SNAPSHOT = 88,
    AT_FINAL = 96,
    AT_LANDMARKS = 104,
    WITNESS_BYTES = AT_LANDMARKS + 16 * LANDMARKS
};

/* What the file system knows about the file. */
struct traits {
    uint64_t inode;
    uint64_t birth_ns;
    bool has_seal;
    bool has_links;
    bool is_untouched; /* its last change was a write */
};

static uint64_t ns_of(struct statx_timestamp time)
{
    return (uint64_t)time.tv_sec * 1000000000 + time.tv_nsec;
}

static struct traits traits_of(int fd)
{
    struct statx status = {0};
    (void)syscall(SYS_statx, fd, "", AT_EMPTY_PATH, STATX_BASIC_STATS | STATX_BTIME, &status);
    return (struct traits){.inode = status.stx_ino,
                           .birth_ns = (status.stx_mask & STATX_BTIME) != 0 ? ns_of(status.stx_btime) : 0,
                           .has_seal = status.stx_blocks * 512 >= SEAL_BYTES,
                           .has_links = status.stx_nlink > 1,
                           .is_untouched = ns_of(status.stx_mtime) == ns_of(status.stx_ctime)};
}

static uint64_t sum_of(const uint8_t bytes[WITNESS_BYTES], size_t at, size_t end)
{
    return crc64_sum(1, bytes + at + 8, end - at - 8);
}

/* `bytes` must be zero. */
static bool read_in(int fd, uint8_t bytes[WITNESS_BYTES])
{
    ssize_t size = fd >= 0 ? pread(fd, bytes, WITNESS_BYTES, 0) : -1;
    if (size < FIRST_PART_BYTES || wire_load64(bytes + AT_SUM) != sum_of(bytes, AT_SUM, FIRST_PART_BYTES))
        return false;
    return size == FIRST_PART_BYTES ||
           wire_load64(bytes + AT_SECOND_SUM) == sum_of(bytes, AT_SECOND_SUM, WITNESS_BYTES);
}

enum witness_state witness_read(const struct node_files *files, struct raft_position *stored)
{
    uint8_t bytes[WITNESS_BYTES] = {0};
    int fd = openat(files->shard_fd, NAME, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    bool valid = read_in(fd, bytes);
    const struct traits traits = valid ? traits_of(fd) : (struct traits){0};
    if (fd >= 0)
        close(fd);
    *stored = (struct raft_position){0};
    if (!valid)
        return WITNESS_LOST;
    *stored = (struct raft_position){.last_index = wire_load64(bytes + AT_INDEX),
                                     .term = wire_load64(bytes + AT_TERM),
                                     .vote = wire_load64(bytes + AT_VOTE),
                                     .group_id = wire_load64(bytes + AT_CLUSTER),
                                     .node_id = wire_load64(bytes + AT_NODE),
                                     .log_id = wire_load64(bytes + AT_LOG),
                                     .snapshot_limit = wire_load64(bytes + AT_SNAPSHOT),
                                     .is_final = wire_load64(bytes + AT_FINAL)};
    for (size_t i = 0; i < LANDMARKS; i++) {
        const uint8_t *landmark = bytes + AT_LANDMARKS + 16 * i;
        stored->landmarks[i] = (struct landmark){wire_load64(landmark), wire_load64(landmark + 8)};
    }
    /* Without a seal, only its times show that cp -a or rsync has overwritten the file. */
    bool is_original = wire_load64(bytes + AT_SEALED) != 0 ? traits.has_seal : traits.is_untouched;
    is_original &= traits.inode == wire_load64(bytes + AT_INODE) && traits.birth_ns == wire_load64(bytes + AT_BIRTH);
    return is_original ? WITNESS_SOUND : WITNESS_COPIED;
}

static bool write_out(const struct witness *witness)
{
    const struct raft_position *stored = &witness->stored;
    uint8_t bytes[WITNESS_BYTES];
    wire_store64(bytes + AT_INDEX, stored->last_index);
    wire_store64(bytes + AT_TERM, stored->term);
    wire_store64(bytes + AT_VOTE, stored->vote);
    wire_store64(bytes + AT_INODE, witness->inode);
    wire_store64(bytes + AT_BIRTH, witness->birth_ns);
    wire_store64(bytes + AT_SUM, sum_of(bytes, AT_SUM, FIRST_PART_BYTES));
    wire_store64(bytes + AT_SEALED, witness->is_sealed);
    wire_store64(bytes + AT_CLUSTER, stored->group_id);
    wire_store64(bytes + AT_NODE, stored->node_id);
    wire_store64(bytes + AT_LOG, stored->log_id);
    wire_store64(bytes + AT_SNAPSHOT, stored->snapshot_limit);
    wire_store64(bytes + AT_FINAL, stored->is_final);
    for (size_t i = 0; i < LANDMARKS; i++) {
        wire_store64(bytes + AT_LANDMARKS + 16 * i, stored->landmarks[i].index);
        wire_store64(bytes + AT_LANDMARKS + 16 * i + 8, stored->landmarks[i].stamp_ns);
    }
    wire_store64(bytes + AT_SECOND_SUM, sum_of(bytes, AT_SECOND_SUM, WITNESS_BYTES));
    return pwrite(witness->fd, bytes, sizeof bytes, 0) == sizeof bytes;
}

/*
 * xfs_fsr would move the file's bytes to a single extent and free the seal, so the file asks to be left alone. The
 * defragmenters of ext4 and btrfs keep the seal, and those file systems refuse the flag.
 */
static void forbid_defragmentation(int fd)
{
    struct fsxattr attributes = {0};
    if (ioctl(fd, FS_IOC_FSGETXATTR, &attributes) != 0)
        return;
    attributes.fsx_xflags |= FS_XFLAG_NODEFRAG;
    (void)ioctl(fd, FS_IOC_FSSETXATTR, &attributes);
}

/* Writes the new file. A seal counts only where the file alone takes less space. */
static bool fill(struct witness *witness)
{
    forbid_defragmentation(witness->fd);
    if (!write_out(witness))
        return false;
    const struct traits traits = traits_of(witness->fd);
    witness->inode = traits.inode;
    witness->birth_ns = traits.birth_ns;
    witness->is_sealed = !traits.has_seal && fallocate(witness->fd, FALLOC_FL_KEEP_SIZE, 0, 2 * SEAL_BYTES) == 0 &&
                         traits_of(witness->fd).has_seal;
    return write_out(witness) && fsync(witness->fd) == 0;
}

/* Under its other names the present witness would stay sound, and become old. */
static bool retire(const struct node_files *files)
{
    uint8_t bytes[WITNESS_BYTES] = {0};
    int fd = openat(files->shard_fd, NAME, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    bool is_retired = !read_in(fd, bytes) || !traits_of(fd).has_links || (ftruncate(fd, 0) == 0 && fsync(fd) == 0);
    if (fd >= 0)
        close(fd);
    return is_retired;
}

enum walrus_code witness_create(struct witness *witness, const struct node_files *files, struct walrus_error *error)
{
    struct witness made = *witness;
    (void)unlinkat(files->shard_fd, NEW_NAME, 0);
    made.fd = openat(files->shard_fd, NEW_NAME, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    /* The rename changes only one of the file's times, so another write follows it. */
    bool is_made = made.fd >= 0 && fill(&made) && retire(files) &&
                   renameat(files->shard_fd, NEW_NAME, files->shard_fd, NAME) == 0 && write_out(&made) &&
                   fsync(made.fd) == 0 && fsync(files->shard_fd) == 0;
    enum walrus_code code = is_made ? WALRUS_OK : node_files_failed("write", NAME, error);
    int unused_fd = is_made ? witness->fd : made.fd;
    if (unused_fd >= 0)
        close(unused_fd);
    if (is_made)
        *witness = made;
    return code;
}

void witness_note(struct witness *witness, struct raft_position stored)
{
    const struct raft_position *before = &witness->stored;
    /*
     * A power cut can bring the previous witness back. That is harmless if it only claims less than the log has. But
     * the next start would take a sound log for a damaged or foreign one if the old witness named entries that are
     * gone, or another group or log, or ruled out a newer snapshot. Such a change is synced.
     */
    bool revokes = stored.last_index < before->last_index || stored.snapshot_limit != before->snapshot_limit ||
                   stored.group_id != before->group_id || stored.log_id != before->log_id;
    for (size_t i = 0; i < LANDMARKS; i++)
        revokes |= stored.landmarks[i].index < before->landmarks[i].index ||
                   stored.landmarks[i].stamp_ns < before->landmarks[i].stamp_ns;
    if (memcmp(&stored, before, sizeof stored) == 0)
        return;
    witness->stored = stored;
    if (write_out(witness) && revokes)
        (void)fdatasync(witness->fd);
}

/*
 * A final witness says that the node has acknowledged nothing after its last index, so the next start may drop a later
 * open segment as a leftover. A witness that never followed the running log cannot promise that.
 */
void witness_close(struct witness *witness)
{
    if (witness->fd < 0)
        return;
    witness->stored.is_final = witness->is_current;
    (void)write_out(witness);
    close(witness->fd);
    witness->fd = -1;
}
