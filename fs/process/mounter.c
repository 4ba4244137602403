#include "fs/process/mounter.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/process/guard.h"
#include "fs/process/mountpoint.h"
#include "fs/process/report.h"

/* The kernel remembers a directory's attributes for a second (attributes.c). */
#define REMEMBERED_MS 3000
#define LOOK_MS 20

/* What it is told, each a byte. */
enum order { ORDER_MOUNT, ORDER_RESTORE, ORDER_UNMOUNT, ORDER_END };

#define ANSWER_RESTORED 255 /* no exit code */
#define RESTORE_MS 5000

static bool give_order(const struct mounter *mounter, enum order order)
{
    char byte = (char)order;
    return send(mounter->fd, &byte, 1, MSG_NOSIGNAL) == 1;
}

/* With the descriptor of the device, if it is mounted. */
static bool send_answer(int fd, unsigned char code, int device_fd)
{
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof(int))];
    } control = {0};
    struct iovec part = {&code, 1};
    struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1};
    if (device_fd >= 0) {
        message.msg_control = &control;
        message.msg_controllen = sizeof control;
        control.header = (struct cmsghdr){CMSG_LEN(sizeof device_fd), SOL_SOCKET, SCM_RIGHTS};
        memcpy(CMSG_DATA(&control.header), &device_fd, sizeof device_fd);
    }
    return sendmsg(fd, &message, MSG_NOSIGNAL) == 1;
}

/* The code, or -1: nobody is there any more. */
static int receive_answer(int fd, int *device_fd)
{
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof(int))];
    } control = {0};
    unsigned char code;
    struct iovec part = {&code, 1};
    struct msghdr message = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control};
    ssize_t got;
    do {
        got = recvmsg(fd, &message, MSG_CMSG_CLOEXEC);
    } while (got < 0 && errno == EINTR);
    *device_fd = -1;
    if (got == 1 && message.msg_controllen >= CMSG_LEN(sizeof *device_fd) && control.header.cmsg_type == SCM_RIGHTS) {
        memcpy(device_fd, CMSG_DATA(&control.header), sizeof *device_fd);
    }
    return got == 1 ? code : -1;
}

static int mount_now(const struct fs_options *options, struct fuse_session *session)
{
    guard_raise(options->guard);
    int code = options->replaces_dead_mount ? mountpoint_take_dead_away(options->mountpoint) : 0;
    if (code == 0) {
        code = mountpoint_is_where_it_was(options->mountpoint);
    }
    if (code == 0 && fuse_session_mount(session, options->mountpoint) != 0) {
        report("cannot mount on %s%s", options->mountpoint,
               prctl(PR_CAPBSET_READ, CAP_SYS_ADMIN) == 0
                   ? ": nobody here has CAP_SYS_ADMIN, which mounting needs; a container gets it by --cap-add SYS_ADMIN"
                   : "");
        code = EX_UNAVAILABLE;
    }
    guard_end(options->guard);
    return code;
}

/* Of what this process has, nobody is to wait for the end: the device, a terminal or a pipe that somebody reads, the
 * current directory, which could not be unmounted. */
static void let_go(const struct fs_options *options, int device_fd, int fd)
{
    dup3(fd, device_fd, O_CLOEXEC); /* libfuse closes that number when it unmounts */
    if (chdir("/") != 0) {
        report("cannot leave the current directory: %s", strerror(errno));
    }
    int null_fd = options->foreground ? -1 : open("/dev/null", O_RDWR | O_CLOEXEC);
    for (int standard = STDIN_FILENO; standard <= STDERR_FILENO && null_fd >= 0; standard++) {
        dup2(null_fd, standard);
    }
}

/* While the kernel takes a dead daemon's io_uring down, requests fail, but not yet with ENOTCONN. */
static bool is_not_dead_yet(const char *mountpoint)
{
    struct stat st;
    return stat(mountpoint, &st) == 0 || errno == ECANCELED || errno == ECONNABORTED;
}

/*
 * The daemon was killed. With auto_unmount a fusermount3 takes the mount away as soon as we have ended, unless it still
 * finds it alive: so wait for the kernel, which asks the daemon for the first as long as there is one, and answers the
 * second, by which fusermount3 judges, from what it remembers for a while.
 */
static void see_it_die(const char *mountpoint)
{
    struct statvfs figures;
    (void)!statvfs(mountpoint, &figures);
    for (unsigned i = 0; i < REMEMBERED_MS / LOOK_MS && is_not_dead_yet(mountpoint); i++) {
        usleep(LOOK_MS * 1000);
    }
}

/* Restores the daemon's threads as often as it asks, until another order comes. False: it has died. */
static bool await_last_order(int fd, pid_t daemon, void (*restore_threads)(pid_t daemon), char *order)
{
    while (read(fd, order, 1) == 1) {
        if (*order != ORDER_RESTORE) {
            return true;
        }
        if (getppid() == daemon) { /* else the number may be somebody else's by now */
            restore_threads(daemon);
        }
        (void)send_answer(fd, ANSWER_RESTORED, -1);
    }
    return false;
}

static void stand_by(const struct fs_options *options, struct fuse_session *session, int fd, pid_t daemon,
                     void (*restore_threads)(pid_t daemon))
{
    char order;
    if (read(fd, &order, 1) != 1 || order != ORDER_MOUNT) {
        return;
    }
    int code = mount_now(options, session);
    int device_fd = code == 0 ? fuse_session_fd(session) : -1;
    bool answered = send_answer(fd, (unsigned char)code, device_fd);
    if (code != 0) {
        return;
    }
    let_go(options, device_fd, fd);
    if (!answered) {
        fuse_session_unmount(session);
    } else if (!await_last_order(fd, daemon, restore_threads, &order)) {
        see_it_die(options->mountpoint);
    } else if (order == ORDER_UNMOUNT) {
        fuse_session_unmount(session);
        (void)send_answer(fd, 0, -1);
    }
}

int mounter_begin(struct mounter *mounter, struct fs_options *options, struct fuse_session *session,
                  void (*restore_threads)(pid_t daemon))
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        return errno;
    }
    pid_t daemon = getpid();
    pid_t child = fork();
    if (child == 0) {
        setsid();
        signal(SIGHUP, SIG_IGN);
        signal(SIGINT, SIG_IGN);
        signal(SIGTERM, SIG_IGN);
        prctl(PR_SET_NAME, "walrus-mounter");
        close(ends[0]);
        stand_by(options, session, ends[1], daemon, restore_threads);
        _exit(0);
    }
    int status = child < 0 ? errno : 0;
    close(ends[1]);
    guard_end(options->guard);
    options->guard = -1;
    *mounter = (struct mounter){.fd = ends[0], .process = child, .restore_threads = restore_threads};
    if (status != 0) {
        close(ends[0]);
    }
    return status;
}

void mounter_end(const struct mounter *mounter)
{
    (void)give_order(mounter, ORDER_END); /* closing is not enough: libfuse may have a second number of it */
    close(mounter->fd);
    while (waitpid(mounter->process, NULL, 0) < 0 && errno == EINTR) {
    }
}

int mounter_mount(const struct mounter *mounter, struct fuse_session *session)
{
    char place[32];
    int device_fd = -1;
    int code = give_order(mounter, ORDER_MOUNT) ? receive_answer(mounter->fd, &device_fd) : -1;
    if (code < 0 || (code == 0 && device_fd < 0)) {
        report("cannot mount: the process that does it has ended");
        return EX_OSERR;
    }
    if (code == 0) {
        snprintf(place, sizeof place, "/dev/fd/%d", device_fd); /* libfuse: it is mounted, and this is the device */
        if (fuse_session_mount(session, place) != 0) {
            code = EX_OSERR;
        }
    }
    return code;
}

bool mounter_restore_threads(void *context)
{
    const struct mounter *mounter = context;
    struct pollfd answer = {.fd = mounter->fd, .events = POLLIN};
    int no_fd;
    int ready = -1;
    mounter->restore_threads(getpid()); /* by RLIMIT_NICE the daemon may itself */
    if (give_order(mounter, ORDER_RESTORE)) {
        do {
            ready = poll(&answer, 1, RESTORE_MS); /* one that was stopped must not keep the log from being closed */
        } while (ready < 0 && errno == EINTR);
    }
    return ready == 1 && receive_answer(mounter->fd, &no_fd) == ANSWER_RESTORED;
}

static bool await_unmount(const struct mounter *mounter)
{
    int no_fd;
    int code;
    do {
        code = receive_answer(mounter->fd, &no_fd);
    } while (code == ANSWER_RESTORED); /* which came too late */
    return code >= 0;
}

void mounter_unmount(const struct mounter *mounter, struct fuse_session *session)
{
    int device_fd = fuse_session_fd(session);
    struct pollfd device = {.fd = device_fd};
    bool gone = poll(&device, 1, 0) == 1 && (device.revents & POLLERR) != 0;
    /* An open device would have the unmount wait for us. The number stays libfuse's, which closes it. */
    dup3(mounter->fd, device_fd, O_CLOEXEC);
    if (!gone && (!give_order(mounter, ORDER_UNMOUNT) || !await_unmount(mounter))) {
        report("the process that takes the mount away has ended: run fusermount3 -u");
    }
}
