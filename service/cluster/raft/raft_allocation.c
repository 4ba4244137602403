/*
 * raft_allocation.c - lets libraft keep and reuse its open segments on a full disk (replica/spares.h).
 *
 * The linker option --wrap sends the calls in libraft.a here. These functions are private to libraft, so the build uses
 * this file only with a version that is known to have them.
 */
#include <raft.h>
#include <uv.h>

#include "service/cluster/replica/space.h"
#include "service/cluster/replica/spares.h"

bool spares_reach_libraft(void)
{
    return true;
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names. */
int __real_UvFsAllocateFile(const char *dir, const char *name, size_t size, int *fd, char *message);
int __wrap_UvFsAllocateFile(const char *dir, const char *name, size_t size, int *fd, char *message);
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

int __wrap_UvFsAllocateFile(const char *dir, const char *name, size_t size, int *fd, char *message)
{
    struct replica *replica = spares_find_replica(dir);
    if (replica != NULL && (*fd = spares_take(replica, name, size)) >= 0)
        return 0;
    int status = __real_UvFsAllocateFile(dir, name, size, fd, message);
    if (replica != NULL && lacked_space(status, message))
        space_note_lack(replica);
    return status;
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
    if (replica != NULL)
        spares_keep_rest(replica, name, size);
    return __real_UvFsTruncateAndRenameFile(dir, size, name, to, message);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
