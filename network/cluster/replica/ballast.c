#include "network/cluster/replica/ballast.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <walrus/walrus_replica.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"

#define MIB ((uint64_t)1 << 20)
#define BALLAST_NAME "ballast"
#define DIRECTORY_BALLAST_PATH "../.shard-0/" BALLAST_NAME
#define LITTLE_BYTES (MIB / 2)
#define XFS_NAME_BYTES (448 * (MIB / 1024)) /* XFS creates a file only if about so much is free */
#define STEP_DIVISOR 4
/* btrfs frees only whole extents, and each allocation is one. */
#define BALLAST_PIECE_BYTES (MIB / 16)

/* Guards the size of the ballast, which all replicas of a node share. No sync happens under it. */
static pthread_mutex_t ballast_mutex = PTHREAD_MUTEX_INITIALIZER;

static uint64_t less(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static uint64_t shown_free_bytes(const struct replica *replica)
{
    uint64_t bytes = 0;
    return walrus_replica_free_bytes(replica->files.data_fd, &bytes) ? bytes : replica->space.free_bytes;
}

uint64_t space_measure(struct replica *replica)
{
    uint64_t free_bytes = replica->space.is_at_quota ? 0 : shown_free_bytes(replica);
    replica->space.free_bytes = free_bytes;
    return free_bytes;
}

uint64_t space_segment_need_bytes(const struct space *space)
{
    return space->segment_bytes + MIB;
}

bool space_lacks_segment(const struct replica *replica)
{
    return replica->space.free_bytes < space_segment_need_bytes(&replica->space);
}

/* ---- the ballast ---- */

/* Room for a whole ballast beside the Raft log. A write that fails all the same has met a quota. */
static bool has_plenty(const struct replica *replica)
{
    return shown_free_bytes(replica) >= replica->space.ballast_bytes + 2 * replica->space.segment_bytes;
}

void space_note_lack(struct replica *replica)
{
    if (!has_plenty(replica) || atomic_exchange(&replica->space.is_at_quota, true))
        return;
    replica->space.released_ms = monotonic_ms();
    (void)space_measure(replica);
}

static bool quota_refuses(const struct replica *replica, uint64_t bytes)
{
    int fd = openat(replica->files.shard_fd, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    bool is_allocated = fd >= 0 && fallocate(fd, 0, 0, (off_t)bytes) == 0;
    bool refuses = !is_allocated && space_is_lacking(errno);
    if (fd >= 0)
        close(fd);
    return refuses;
}

bool space_has_room(struct replica *replica, uint64_t bytes)
{
    return replica->space.is_at_quota ? !quota_refuses(replica, bytes) : space_measure(replica) >= bytes;
}

void space_look_beyond_quota(struct replica *replica)
{
    struct space *space = &replica->space;
    if (!space->is_at_quota || monotonic_ms() < space->released_ms + BALLAST_PAUSE_MS)
        return;
    uint64_t bytes = less(space->ballast_bytes, space->held_bytes) + 2 * space->segment_bytes;
    space->is_at_quota = quota_refuses(replica, bytes);
    space->released_ms = monotonic_ms();
}

bool node_ballast_is_borrowed(const struct replica *replica)
{
    return replica->config.order.is_placed && replica->id != 0;
}

static const char *ballast_path(const struct replica *replica)
{
    return node_ballast_is_borrowed(replica) ? DIRECTORY_BALLAST_PATH : BALLAST_NAME;
}

void node_ballast_measure(struct replica *replica)
{
    struct stat file;
    pthread_mutex_lock(&ballast_mutex);
    bool exists = fstatat(replica->files.shard_fd, ballast_path(replica), &file, AT_SYMLINK_NOFOLLOW) == 0;
    replica->space.held_bytes = exists ? (uint64_t)file.st_size : 0;
    pthread_mutex_unlock(&ballast_mutex);
}

/* Returns -1 for a stranger's file, which may have been planted as a hard link. */
static int open_ballast(const struct replica *replica, const char *path, int flags, uint64_t *size)
{
    struct stat file;
    struct stat folder;
    int folder_fd = replica->files.shard_fd;
    int fd = openat(folder_fd, path, flags | O_WRONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return -1;
    if (fstat(fd, &file) != 0 || fstat(folder_fd, &folder) != 0 ||
        (file.st_nlink > 1 && file.st_uid != folder.st_uid)) {
        close(fd);
        return -1;
    }
    *size = (uint64_t)file.st_size;
    return fd;
}

static uint64_t size_without(uint64_t size, uint64_t bytes)
{
    return less(size, bytes) / BALLAST_PIECE_BYTES * BALLAST_PIECE_BYTES;
}

/* Frees at least `bytes`, or all that is left. False if that is nothing. A quota can refuse the truncation. */
static bool shorten(struct replica *replica, const char *path, uint64_t bytes)
{
    uint64_t size = 0;
    pthread_mutex_lock(&ballast_mutex);
    int fd = open_ballast(replica, path, 0, &size);
    uint64_t left = size_without(size, bytes);
    bool is_shorter = size > 0 && ftruncate(fd, (off_t)left) == 0;
    replica->space.held_bytes = is_shorter ? left : 0;
    bool is_removed = replica->space.held_bytes == 0 && unlinkat(replica->files.shard_fd, path, 0) == 0;
    pthread_mutex_unlock(&ballast_mutex);
    if (fd >= 0)
        close(fd);
    return is_shorter || is_removed;
}

/* It does not sync, because another program would take the space meanwhile. A write that needs it waits for it. */
static bool release(struct replica *replica, uint64_t bytes)
{
    replica->space.released_ms = monotonic_ms();
    if (!shorten(replica, ballast_path(replica), bytes))
        return false;
    replica_complain(replica, "the disk is nearly full; this node now uses the space of its ballast file");
    return true;
}

void node_ballast_release_ahead(struct replica *replica, uint64_t bytes)
{
    uint64_t size = 0;
    if (bytes == 0 || !release(replica, bytes))
        return;
    int fd = open_ballast(replica, ballast_path(replica), 0, &size);
    (void)fsync(fd >= 0 ? fd : replica->files.shard_fd);
    if (fd >= 0)
        close(fd);
}

void node_ballast_release_up_to(struct replica *replica, uint64_t bytes)
{
    node_ballast_release_ahead(replica, less(bytes, space_measure(replica)));
}

void space_release_little(struct replica *replica)
{
    node_ballast_release_up_to(replica, LITTLE_BYTES);
}

bool space_release_bytes(struct replica *replica, uint64_t bytes)
{
    space_note_lack(replica);
    if (has_plenty(replica))
        return release(replica, UINT64_MAX); /* nothing shows how much the other writes lack */
    return release(replica, bytes);
}

uint64_t space_least_step_bytes(const struct replica *replica)
{
    struct statfs disk;
    bool is_xfs = fstatfs(replica->files.data_fd, &disk) == 0 && (uint32_t)disk.f_type == XFS_SUPER_MAGIC;
    return is_xfs ? XFS_NAME_BYTES : BALLAST_PIECE_BYTES;
}

/* Grows the ballast to `end`, as far as the disk has space. Returns its size. */
static uint64_t lengthen(struct replica *replica, uint64_t end)
{
    uint64_t size = 0;
    pthread_mutex_lock(&ballast_mutex);
    int fd = open_ballast(replica, ballast_path(replica), O_CREAT, &size);
    while (fd >= 0 && size < end) {
        uint64_t piece = MIN(BALLAST_PIECE_BYTES, end - size);
        if (fallocate(fd, 0, (off_t)size, (off_t)piece) != 0)
            break;
        size += piece;
    }
    if (fd >= 0)
        close(fd);
    replica->space.held_bytes = size;
    pthread_mutex_unlock(&ballast_mutex);
    return size;
}

/* The steps must grow for a large write, even if another program takes them. */
static bool release_step(struct space_draw *draw)
{
    struct replica *replica = draw->replica;
    uint64_t bytes = MAX(draw->bytes / STEP_DIVISOR, space_measure(replica));
    bytes = MAX(bytes, space_least_step_bytes(replica));
    node_ballast_measure(replica);
    const uint64_t size = replica->space.held_bytes;
    if (draw->bytes == 0 || size != draw->size_after)
        draw->size_before = size;
    if (!space_release_bytes(replica, bytes))
        return false;
    draw->bytes += bytes;
    draw->size_after = size_without(size, bytes);
    return true;
}

/* What another thread has released meanwhile may be for a write that cannot be tried again. */
static void take_back(const struct space_draw *draw)
{
    struct replica *replica = draw->replica;
    node_ballast_measure(replica);
    if (replica->space.held_bytes == draw->size_after && !replica->space.is_at_quota)
        (void)lengthen(replica, draw->size_before);
}

bool space_retry(struct space_draw *draw, bool lacks_space)
{
    const int number = errno;
    if (lacks_space && release_step(draw))
        return true;
    if (!lacks_space && draw->bytes > 0)
        take_back(draw);
    draw->bytes = 0;
    errno = number;
    return false;
}

void node_ballast_fill(struct replica *replica)
{
    struct space *space = &replica->space;
    INVARIANT(!node_ballast_is_borrowed(replica));
    if (space->held_bytes > space->ballast_bytes)
        (void)shorten(replica, BALLAST_NAME, space->held_bytes - space->ballast_bytes);
    if (lengthen(replica, space->ballast_bytes) >= space->ballast_bytes)
        return;
    space->released_ms = monotonic_ms();
    if (has_plenty(replica)) /* it must not take the rest of a quota */
        (void)shorten(replica, BALLAST_NAME, UINT64_MAX);
}

uint64_t node_ballast_take(void *context, uint64_t bytes)
{
    struct replica *replica = context;
    if (replica->space.is_at_quota || space_measure(replica) >= space_segment_need_bytes(&replica->space) + bytes)
        return 0;
    node_ballast_measure(replica);
    const uint64_t size = replica->space.held_bytes;
    /* A replay needs no more than that. A catch-up can free any amount. */
    const uint64_t size_max = BALLAST_MAX_BYTES + 2 * replica->config.raft_log_bytes;
    replica->space.released_ms = monotonic_ms();
    return less(lengthen(replica, MIN(size + bytes / BALLAST_PIECE_BYTES * BALLAST_PIECE_BYTES, size_max)), size);
}

void node_ballast_renew(struct replica *replica)
{
    struct stat file = {0};
    bool exists = fstatat(replica->files.shard_fd, BALLAST_NAME, &file, AT_SYMLINK_NOFOLLOW) == 0;
    bool has_blocks = exists && file.st_blocks * S_BLKSIZE >= file.st_size;
    if (!exists || (has_blocks && !node_ballast_is_borrowed(replica) && !has_plenty(replica)))
        return;
    (void)shorten(replica, BALLAST_NAME, UINT64_MAX);
    if (!node_ballast_is_borrowed(replica) && has_plenty(replica))
        node_ballast_fill(replica);
}
