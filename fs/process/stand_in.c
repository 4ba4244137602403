/*
 * stand_in.c - each successor writes its process id to the pipe when it takes over, and the last daemon writes its
 * negated exit code. Each message is one int. If the pipe closes without an exit code, the daemon was killed or
 * crashed.
 */
#include "fs/process/stand_in.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "service/base/say.h"
#include "service/base/signals.h"

#define PIPE_FD 3

static void tell(int fd, int message)
{
    if (fd >= 0) {
        (void)!write(fd, &message, sizeof message);
    }
}

void stand_in_tell_daemon(int fd, pid_t daemon)
{
    tell(fd, daemon);
}

void stand_in_tell_exit(int fd, int exit_code)
{
    tell(fd, -exit_code);
}

int stand_in_run(int fd, pid_t daemon)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    /* The first process of a container inherits every orphan. */
    (void)signal(SIGCHLD, SIG_IGN);
    while (waitpid(-1, NULL, WNOHANG) > 0) {
    }
    dup2(fd, PIPE_FD);
    (void)syscall(SYS_close_range, PIPE_FD + 1, ~0U, 0);

    struct pollfd inputs[] = {{.fd = PIPE_FD, .events = POLLIN}, {.fd = signalfd(-1, &signals, 0), .events = POLLIN}};
    int exit_code = -1;
    while (poll(inputs, 2, -1) >= 0 || errno == EINTR) {
        int message;
        struct signalfd_siginfo received;
        if (inputs[0].revents != 0) {
            if (read(PIPE_FD, &message, sizeof message) != sizeof message) {
                break;
            }
            daemon = message > 0 ? message : 0;
            exit_code = message > 0 ? -1 : -message;
        } else if (inputs[1].revents != 0 && read(inputs[1].fd, &received, sizeof received) == sizeof received &&
                   daemon > 0) {
            (void)signal_process(daemon, (int)received.ssi_signo);
        }
    }
    (void)signal(SIGCHLD, SIG_DFL); /* the leak checker waits for a child of its own when the process exits */
    if (exit_code < 0) {
        report("the daemon (process %d) was killed or crashed", (int)daemon);
    }
    return exit_code < 0 ? EX_SOFTWARE : exit_code;
}
