/*
 * notify_process.c - the daemon sends a path in the mount as one packet. The child sets the mtime of that file,
 * which raises the inotify event, and answers with an errno.
 *
 * That call is a request to the daemon, so a thread that serves requests may wait for the answer only for a time. A
 * wait can be cancelled, and the next call then waits for the late answer before its own.
 * If the child has died, events are lost and the mount goes on.
 */
#include "fs/process/notify_process.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/process/notify_sandbox.h"
#include "service/base/clock.h"

/* The child belongs to the process. It outlives the mount's state when a failed restart rebuilds that. */
static struct {
    int fd;
    pid_t pid;
    int start_errno;
    pthread_mutex_t turn;  /* held for a whole touch; guards the rest */
    unsigned owed_answers; /* more than one after a call that was cancelled */
} child = {.fd = -1, .start_errno = ESRCH, .turn = PTHREAD_MUTEX_INITIALIZER};

/* Never leaves the mount by a symbolic link or by "..", because the daemon that answers lacks CAP_FOWNER. */
static int touch(const char *mountpoint, char *path)
{
    const struct timespec only_mtime[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_nsec = UTIME_NOW}};
    int fd = open(mountpoint, NOTIFY_OPEN_FLAGS);
    int status = fd < 0 ? errno : 0;
    while (status == 0 && path != NULL) {
        const char *name = strsep(&path, "/");
        if (strcmp(name, "..") == 0) {
            status = EINVAL;
        } else if (path == NULL) {
            status = utimensat(fd, name, only_mtime, AT_SYMLINK_NOFOLLOW) == 0 ? 0 : errno;
        } else {
            int parent = fd;
            fd = openat(parent, name, NOTIFY_OPEN_FLAGS);
            status = fd < 0 ? errno : 0;
            close(parent);
        }
    }
    if (fd >= 0) {
        close(fd);
    }
    return status;
}

static _Noreturn void serve(const char *mountpoint, int socket_fd, enum sandbox_choice sandbox)
{
    char path[PATH_MAX];
    ssize_t length;
    (void)setsid();
    (void)signal(SIGHUP, SIG_IGN);
    (void)signal(SIGINT, SIG_IGN);
    (void)signal(SIGTERM, SIG_IGN);
    (void)prctl(PR_SET_NAME, "walrus-notify");
    /* Keeps nothing open that somebody may wait for: a pipe, the FUSE device, the log's lock, a directory. */
    if (dup2(socket_fd, STDIN_FILENO) < 0 || chdir("/") != 0) {
        _exit(1);
    }
    closefrom(STDIN_FILENO + 1);
    if (sandbox != SANDBOX_OFF && notify_sandbox_enter() != 0 && sandbox == SANDBOX_ON) {
        _exit(1);
    }
    while ((length = recv(STDIN_FILENO, path, sizeof path - 1, 0)) > 0) {
        path[length] = '\0';
        int status = touch(mountpoint, path);
        (void)send(STDIN_FILENO, &status, sizeof status, MSG_NOSIGNAL);
    }
    _exit(0);
}

void notify_process_start(const char *mountpoint, enum sandbox_choice sandbox)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        child.start_errno = errno;
        return;
    }
    pid_t pid = fork();
    if (pid == 0) {
        serve(mountpoint, ends[1], sandbox);
    }
    if (pid < 0) {
        child.start_errno = errno;
        close(ends[0]);
    } else {
        child.fd = ends[0];
        child.pid = pid;
    }
    close(ends[1]);
}

bool notify_process_is(pid_t pid)
{
    return pid != 0 && pid == child.pid;
}

static int ask_child(const char *path, int stop_fd, int timeout_ms)
{
    struct pollfd events[] = {{.fd = child.fd, .events = POLLIN}, {.fd = stop_fd, .events = POLLIN}};
    int status = 0;
    if (child.fd < 0) {
        return child.start_errno;
    }
    if (send(child.fd, path, strlen(path), MSG_NOSIGNAL | MSG_DONTWAIT) < 0) {
        return errno == EAGAIN ? EBUSY : ESRCH;
    }
    for (child.owed_answers++; child.owed_answers > 0; child.owed_answers--) {
        while (poll(events, 2, timeout_ms) < 0) {
            if (errno != EINTR) {
                return errno;
            }
        }
        if (events[1].revents != 0 || events[0].revents == 0) {
            return ECANCELED;
        }
        if (recv(child.fd, &status, sizeof status, 0) != sizeof status) {
            return ESRCH;
        }
    }
    return status;
}

static int take_turn(const char *path, int stop_fd, int timeout_ms)
{
    const struct timespec end = timespec_of(realtime_ns() + (uint64_t)timeout_ms * 1000000);
    if ((timeout_ms < 0 ? pthread_mutex_lock(&child.turn) : pthread_mutex_timedlock(&child.turn, &end)) != 0) {
        return ECANCELED;
    }
    int status = ask_child(path, stop_fd, timeout_ms);
    pthread_mutex_unlock(&child.turn);
    return status;
}

int notify_process_touch(uint64_t node_id, int stop_fd, int timeout_ms)
{
    char path[sizeof ".walrus/" + 20];
    (void)snprintf(path, sizeof path, ".walrus/%" PRIu64, node_id);
    return take_turn(path, stop_fd, timeout_ms);
}

int notify_process_touch_path(const char *path, int stop_fd)
{
    return take_turn(path, stop_fd, -1);
}
