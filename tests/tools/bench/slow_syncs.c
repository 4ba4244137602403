/*
 * A library to preload, which makes each sync 2 ms slower. Syncs of different threads overlap, as on a network disk.
 * A single walrus server and Redis sync only through these two calls. NATS and the Raft log are not slowed.
 */
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int sync_slowly(long call, int fd)
{
    struct timespec left = {.tv_nsec = 2000000};

    while (nanosleep(&left, &left) != 0) {
    }
    return (int)syscall(call, fd);
}

int fdatasync(int fd)
{
    return sync_slowly(SYS_fdatasync, fd);
}

int fsync(int fd)
{
    return sync_slowly(SYS_fsync, fd);
}
