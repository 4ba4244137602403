/*
 * killed_draw.c - for LD_PRELOAD by killed_draw.py. The process stops before its first bind(2), and dies as soon as it
 * has removed a file of the ballast.
 */
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int bind(int fd, __CONST_SOCKADDR_ARG addr, socklen_t len)
{
    static atomic_flag has_stopped = ATOMIC_FLAG_INIT;
    if (!atomic_flag_test_and_set(&has_stopped))
        (void)raise(SIGSTOP);
    return (int)syscall(SYS_bind, fd, addr.__sockaddr__, len);
}

int unlinkat(int fd, const char *name, int flag)
{
    int rc = (int)syscall(SYS_unlinkat, fd, name, flag);
    if (rc == 0 && strstr(name, ".ballast") != NULL)
        (void)raise(SIGKILL);
    return rc;
}
