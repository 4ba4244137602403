/*
 * log_file.c - the daemon sends one byte. walrus-log opens the path and answers with an errno and, on success, the
 * descriptor, which becomes the daemon's standard error. After any failure the daemon keeps the file that it has.
 */
#include "fs/process/log_file.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/process/answer.h"
#include "fs/process/own_paths.h"
#include "fs/process/spawn.h"
#include "service/base/say.h"

#define OPENER_FD 3

static struct {
    const char *path;
    const char *mountpoint;
    int channel;
    pid_t opener;
} log_file = {.channel = -1};

/* O_NONBLOCK only keeps the open from waiting for the reader of a FIFO. */
static int open_for_appending(void)
{
    if (own_paths_enter_mount(log_file.path, log_file.mountpoint)) {
        errno = EDEADLK;
        return -1;
    }
    int fd = open(log_file.path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NOCTTY | O_NONBLOCK, 0640);
    if (fd >= 0)
        (void)fcntl(fd, F_SETFL, O_APPEND);
    return fd;
}

static const char *describe(int status)
{
    return status == EDEADLK ? "the path leads into the daemon's own mount; choose a file outside it"
                             : strerror(status);
}

/* This process keeps no rotated file and no directory in use. */
static void run_opener(int channel)
{
    char order;
    (void)setsid();
    (void)signal(SIGHUP, SIG_IGN);
    (void)prctl(PR_SET_NAME, "walrus-log");
    (void)!chdir("/");
    (void)dup2(channel, OPENER_FD);
    closefrom(OPENER_FD + 1);
    while (read(OPENER_FD, &order, 1) == 1) {
        int fd = open_for_appending();
        (void)answer_send(OPENER_FD, fd < 0 ? (unsigned char)errno : 0, fd);
        if (fd >= 0) {
            (void)dup2(fd, STDIN_FILENO);
            (void)dup2(fd, STDOUT_FILENO);
            (void)dup2(fd, STDERR_FILENO);
            close(fd);
        }
    }
}

int log_file_begin(const char *path, const char *mountpoint)
{
    int ends[2];
    if (path == NULL)
        return 0;
    log_file.path = path;
    log_file.mountpoint = mountpoint;
    int fd = open_for_appending();
    if (fd < 0) {
        int status = errno;
        report("cannot open the log file '%s': %s", path, describe(status));
        return status == EDEADLK ? EX_USAGE : EX_IOERR;
    }
    close(fd);
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0 || (log_file.opener = fork()) < 0) {
        report("cannot start the process that reopens the log file: %s", strerror(errno));
        return EX_OSERR;
    }
    if (log_file.opener == 0) {
        run_opener(ends[1]);
        _exit(0);
    }
    /* A successor would take a descriptor below SPAWN_FD_END for one that it has inherited. */
    close(ends[1]);
    log_file.channel = fcntl(ends[0], F_DUPFD_CLOEXEC, SPAWN_FD_END);
    close(ends[0]);
    return 0;
}

static void reopen(void)
{
    int fd = -1;
    int status = send(log_file.channel, "", 1, MSG_NOSIGNAL) == 1 ? answer_receive(log_file.channel, &fd) : -1;
    if (fd < 0) {
        report("cannot reopen the log file '%s': %s", log_file.path,
               status < 0 ? "the walrus-log process has exited" : describe(status != 0 ? status : EMFILE));
        return;
    }
    (void)dup2(fd, STDERR_FILENO);
    close(fd);
    say_to_stderr();
}

/* A SIGHUP can arrive during the first call, whose older file must not win. */
void log_file_reopen(void)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&mutex);
    if (log_file.channel >= 0)
        reopen();
    pthread_mutex_unlock(&mutex);
}

void log_file_end(void)
{
    if (log_file.channel < 0)
        return;
    /* Closing is not enough, because the daemon's other children have copies. */
    (void)shutdown(log_file.channel, SHUT_RDWR);
    close(log_file.channel);
    log_file.channel = -1;
    (void)TEMP_FAILURE_RETRY(waitpid(log_file.opener, NULL, 0));
}
