/*
 * raft_allocation.c - lets libraft keep and reuse its open segments on a full disk (replica/spares.h).
 *
 * The linker option --wrap sends the calls in libraft.a here. These functions are private to libraft, so the build uses
 * this file only with a version that is known to have them.
 */
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <raft.h>
#include <uv.h>

#include "network/cluster/replica/space.h"
#include "network/cluster/replica/spares.h"

#define PIECE_BYTES ((size_t)256 << 10)

bool spares_reach_libraft(void)
{
    return true;
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names. */
int __real_UvFsAllocateFile(const char *dir, const char *name, size_t size, int *fd, char *message);
int __wrap_UvFsAllocateFile(const char *dir, const char *name, size_t size, int *fd, char *message);
int __real_UvFsMakeFile(const char *dir, const char *name, struct raft_buffer *parts, unsigned count, char *message);
int __wrap_UvFsMakeFile(const char *dir, const char *name, struct raft_buffer *parts, unsigned count, char *message);
int __real_UvFsRemoveFile(const char *dir, const char *name, char *message);
int __wrap_UvFsRemoveFile(const char *dir, const char *name, char *message);
int __real_UvFsTruncateAndRenameFile(const char *dir, size_t size, const char *name, const char *to, char *message);
int __wrap_UvFsTruncateAndRenameFile(const char *dir, size_t size, const char *name, const char *to, char *message);

/* libraft has no code for a quota, and only its message has the reason. */
static bool lacked_space(int status, const char *message)
{
    char quota[RAFT_ERRMSG_BUF_SIZE];
    if (status == 0)
        return false;
    return status == RAFT_NOSPACE || strstr(message, uv_strerror_r(-EDQUOT, quota, sizeof quota)) != NULL;
}

/*
 * btrfs frees only whole extents, and each allocation is one. A segment that libraft closes early would keep all of its
 * space, although its file is short. Returns false without a file.
 */
static bool allocate_in_pieces(const char *dir, const char *name, size_t size, int *fd, char *message)
{
    struct statfs disk;
    if (size <= PIECE_BYTES || statfs(dir, &disk) != 0 || (uint32_t)disk.f_type != BTRFS_SUPER_MAGIC ||
        __real_UvFsAllocateFile(dir, name, PIECE_BYTES, fd, message) != 0)
        return false;
    for (size_t at = PIECE_BYTES; at < size; at += PIECE_BYTES) {
        if (fallocate(*fd, 0, (off_t)at, (off_t)MIN(PIECE_BYTES, size - at)) != 0) {
            close(*fd);
            (void)__real_UvFsRemoveFile(dir, name, message);
            return false;
        }
    }
    return true;
}

int __wrap_UvFsAllocateFile(const char *dir, const char *name, size_t size, int *fd, char *message)
{
    struct replica *replica = spares_find_replica(dir);
    if (replica != NULL && (*fd = spares_take(replica, name, size)) >= 0)
        return 0;
    if (allocate_in_pieces(dir, name, size, fd, message))
        return 0;
    int status = __real_UvFsAllocateFile(dir, name, size, fd, message);
    if (replica != NULL && lacked_space(status, message))
        space_note_lack(replica);
    return status;
}

/* libraft creates a closed segment in this way, from one buffer. In a running replica, only a truncation does that. */
int __wrap_UvFsMakeFile(const char *dir, const char *name, struct raft_buffer *parts, unsigned count, char *message)
{
    struct replica *replica = spares_find_replica(dir);
    if (replica == NULL || count != 1)
        return __real_UvFsMakeFile(dir, name, parts, count, message);
    if (!space_truncation_draws(replica)) {
        /* The disk may fill meanwhile. libraft does not say why a write has failed, and leaves no file. */
        int status = __real_UvFsMakeFile(dir, name, parts, count, message);
        if (status == 0 || !space_truncation_draws(replica))
            return status;
    }
    if (spares_write_segment(replica, name, parts->base, parts->len))
        return 0;
    (void)snprintf(message, RAFT_ERRMSG_BUF_SIZE, "cannot write %s on a full disk", name);
    return RAFT_IOERR;
}

int __wrap_UvFsRemoveFile(const char *dir, const char *name, char *message)
{
    struct replica *replica = spares_find_replica(dir);
    if (replica != NULL && spares_keep(replica, name))
        return 0;
    return __real_UvFsRemoveFile(dir, name, message);
}

int __wrap_UvFsTruncateAndRenameFile(const char *dir, size_t size, const char *name, const char *to, char *message)
{
    struct replica *replica = spares_find_replica(dir);
    if (replica == NULL)
        return __real_UvFsTruncateAndRenameFile(dir, size, name, to, message);
    spares_keep_rest(replica, name, size);
    /* The longer name can need space, and libraft does not try again. Only its message has the reason. */
    struct space_draw draw = {.replica = replica};
    int status;
    bool lacks_space;
    do {
        status = __real_UvFsTruncateAndRenameFile(dir, size, name, to, message);
        lacks_space = status != 0 && (lacked_space(status, message) || strstr(message, uv_strerror(UV_ENOSPC)) != NULL);
    } while (space_retry(&draw, lacks_space));
    return status;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
