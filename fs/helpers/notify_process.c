/*
 * notify_process.c - the daemon sends a path in one packet. The child sets the mtime of that file through its
 * clone of the mount, which raises the inotify event, and answers with an errno.
 *
 * That call is a request to the daemon, so a thread that serves requests may wait for the answer only for a time. A
 * wait can be cancelled, and the next call then waits for the late answer before its own.
 * If the child has died, events are lost and the mount goes on.
 */
#include "fs/helpers/notify_process.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fs/helpers/helper.h"
#include "fs/helpers/mount_clone.h"
#include "fs/helpers/notify_sandbox.h"
#include "fs/helpers/notify_touch.h"
#include "service/base/clock.h"

#define ATTACH_MS 5000
/* Unanswered orders stay far below what the socket holds, so that there is always room for ORDER_DETACH. */
#define OWED_ANSWERS_MAX 32

enum order_kind {
    ORDER_TOUCH,  /* of `path` */
    ORDER_ATTACH, /* it has an effect only as the first order */
    ORDER_DETACH, /* it gets no answer */
};

/* A packet ends with the path's null byte. */
struct order {
    uint64_t kind;
    uint64_t device;     /* of the mount, for ORDER_ATTACH */
    char path[PATH_MAX]; /* from the mount's root on */
};

/* The child belongs to the process. It outlives the mount's state when a failed restart rebuilds that. */
static struct {
    int fd;
    pid_t pid;
    int start_errno;
    pthread_mutex_t turn;  /* held for a whole touch; guards the rest */
    unsigned owed_answers; /* more than one after a call that was cancelled */
} child = {.fd = -1, .start_errno = ESRCH, .turn = PTHREAD_MUTEX_INITIALIZER};

static int touch(int clone_fd, const char *mountpoint, const char *path)
{
    int root_fd = clone_fd >= 0 ? mount_clone_open_root(clone_fd) : -1;
    if (root_fd < 0) {
        root_fd = open(mountpoint, NOTIFY_OPEN_FLAGS);
    }
    return root_fd >= 0 ? notify_touch(root_fd, path) : errno;
}

static bool receive_order(struct order *order)
{
    ssize_t length = recv(STDIN_FILENO, order, sizeof *order, 0);
    return length > (ssize_t)offsetof(struct order, path) && ((const char *)order)[length - 1] == '\0';
}

/* The sandbox forbids cloning the mount, so it begins only after the first order. */
static _Noreturn void serve(const char *mountpoint, enum sandbox_choice sandbox)
{
    struct order order;
    if (!receive_order(&order)) {
        _exit(0);
    }
    int clone_fd = order.kind == ORDER_ATTACH ? mount_clone_create(mountpoint, order.device) : -1;
    if (sandbox != SANDBOX_OFF && notify_sandbox_enter() != 0 && sandbox == SANDBOX_ON) {
        _exit(1);
    }
    do {
        if (order.kind != ORDER_DETACH) {
            int status = order.kind == ORDER_TOUCH ? touch(clone_fd, mountpoint, order.path) : 0;
            (void)send(STDIN_FILENO, &status, sizeof status, MSG_NOSIGNAL);
        } else if (clone_fd >= 0) {
            close(clone_fd);
            clone_fd = -1;
        }
    } while (receive_order(&order));
    _exit(0);
}

void notify_process_start(const char *mountpoint, enum sandbox_choice sandbox)
{
    pid_t pid = helper_fork("walrus-notify", &child.fd);
    if (pid == 0) {
        serve(mountpoint, sandbox);
    }
    if (pid < 0) {
        child.start_errno = errno;
    } else {
        child.pid = pid;
    }
}

bool notify_process_is(pid_t pid)
{
    /* A request names a thread. This sends no signal, and fails unless the thread is the child's. */
    return pid > 0 && child.pid > 0 && tgkill(child.pid, pid, 0) == 0;
}

static int send_order(const struct order *order)
{
    size_t length = offsetof(struct order, path) + strlen(order->path) + 1;
    if (send(child.fd, order, length, MSG_NOSIGNAL | MSG_DONTWAIT) >= 0) {
        return 0;
    }
    return errno == EAGAIN ? EBUSY : ESRCH;
}

static void drop_late_answers_locked(void)
{
    int status;
    while (child.owed_answers > 0 && recv(child.fd, &status, sizeof status, MSG_DONTWAIT) == sizeof status) {
        child.owed_answers--;
    }
}

static int ask_child_locked(const struct order *order, int stop_fd, int timeout_ms)
{
    struct pollfd events[] = {{.fd = child.fd, .events = POLLIN}, {.fd = stop_fd, .events = POLLIN}};
    if (child.fd < 0) {
        return child.start_errno;
    }
    drop_late_answers_locked();
    int status = child.owed_answers < OWED_ANSWERS_MAX ? send_order(order) : EBUSY;
    if (status != 0) {
        return status;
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

static int ask_child(const struct order *order, int stop_fd, int timeout_ms)
{
    const struct timespec end = timespec_of(realtime_ns() + (uint64_t)timeout_ms * 1000000);
    if ((timeout_ms < 0 ? pthread_mutex_lock(&child.turn) : pthread_mutex_timedlock(&child.turn, &end)) != 0) {
        return ECANCELED;
    }
    int status = ask_child_locked(order, stop_fd, timeout_ms);
    pthread_mutex_unlock(&child.turn);
    return status;
}

void notify_process_attach(dev_t device)
{
    (void)ask_child(&(struct order){.kind = ORDER_ATTACH, .device = device}, -1, ATTACH_MS);
}

/* It takes no turn, because the child may be slow to answer a touch. */
void notify_process_detach(void)
{
    (void)send_order(&(struct order){.kind = ORDER_DETACH});
}

int notify_process_touch(uint64_t node_id, int stop_fd, int timeout_ms)
{
    struct order order = {.kind = ORDER_TOUCH};
    (void)snprintf(order.path, sizeof order.path, ".walrus/%" PRIu64, node_id);
    return ask_child(&order, stop_fd, timeout_ms);
}

int notify_process_touch_path(const char *path, int stop_fd)
{
    struct order order = {.kind = ORDER_TOUCH};
    (void)snprintf(order.path, sizeof order.path, "%s", path);
    return ask_child(&order, stop_fd, -1);
}
