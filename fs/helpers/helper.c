#include "fs/helpers/helper.h"

#include <errno.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

static void detach(const char *name, int socket_fd)
{
    (void)setsid();
    (void)signal(SIGHUP, SIG_IGN);
    (void)signal(SIGINT, SIG_IGN);
    (void)signal(SIGTERM, SIG_IGN);
    (void)prctl(PR_SET_NAME, name);
    /* Keeps nothing open that somebody may wait for: a pipe, the FUSE device, the log's lock, a directory. */
    if (dup2(socket_fd, STDIN_FILENO) < 0 || chdir("/") != 0)
        _exit(1);
    closefrom(STDIN_FILENO + 1);
}

pid_t helper_fork(const char *name, int *fd)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
        return -1;
    pid_t pid = fork();
    int status = errno;
    if (pid == 0) {
        detach(name, ends[1]);
        return 0;
    }
    close(ends[1]);
    if (pid < 0)
        close(ends[0]);
    else
        *fd = ends[0];
    errno = status;
    return pid;
}
