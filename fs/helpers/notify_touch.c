#include "fs/helpers/notify_touch.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utlist.h>

#include "fs/helpers/notify_sandbox.h"
#include "fs/process/workers.h"
#include "service/base/clock.h"

#define PATIENCE_MS 10

struct touch {
    struct work work; /* first, for run_touch() */
    struct touch *next;
    int root_fd;
    bool is_wanted; /* it was asked for since its last call began */
    int *outcome;   /* NULL once nobody waits for it */
    char path[PATH_MAX];
};

static struct {
    struct workers workers;
    bool has_workers;
    pthread_mutex_t mutex; /* guards the rest, and the touches */
    pthread_cond_t ended;
    struct touch *under_way; /* at most one for each path */
    int late_refusal;
} touches = {.mutex = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER};

static int set_mtime(int parent, const char *name)
{
    const struct timespec only_mtime[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_nsec = UTIME_NOW}};
    return utimensat(parent, name, only_mtime, AT_SYMLINK_NOFOLLOW) == 0 ? 0 : errno;
}

static int look_up(int parent, const char *name)
{
    int fd = openat(parent, name, NOTIFY_OPEN_FLAGS);
    return fd >= 0 ? close(fd) : errno;
}

/* Never leaves the mount by a symbolic link or by "..", because the daemon that answers lacks CAP_FOWNER. */
static int call_at(int root_fd, const char *path, int (*call)(int parent, const char *name))
{
    char names[PATH_MAX];
    char *rest = names;
    int fd = root_fd;
    int status = 0;
    (void)snprintf(names, sizeof names, "%s", path);
    while (status == 0 && rest != NULL) {
        const char *name = strsep(&rest, "/");
        const int parent = fd;
        if (strcmp(name, "..") == 0) {
            status = EINVAL;
        } else if (rest == NULL) {
            status = call(parent, name);
        } else {
            fd = openat(parent, name, NOTIFY_OPEN_FLAGS);
            status = fd < 0 ? errno : 0;
        }
        if (parent != root_fd) {
            close(parent);
        }
    }
    return status;
}

static void run_touch(struct work *work)
{
    struct touch *touch = (struct touch *)work;
    int status = 0;
    pthread_mutex_lock(&touches.mutex);
    /* The event of a call may have come before the append that the next one is for. */
    while (touch->is_wanted) {
        touch->is_wanted = false;
        pthread_mutex_unlock(&touches.mutex);
        status = call_at(touch->root_fd, touch->path, set_mtime);
        pthread_mutex_lock(&touches.mutex);
        if (touch->outcome == NULL && (status == EPERM || status == EACCES)) {
            touches.late_refusal = status;
        }
        /* Readers may wait until this thread has used its answer. Its next request tells the daemon so (node_size.h).
         */
        if (touch->outcome == NULL && status == 0) {
            pthread_mutex_unlock(&touches.mutex);
            (void)call_at(touch->root_fd, touch->path, look_up);
            pthread_mutex_lock(&touches.mutex);
        }
    }
    LL_DELETE(touches.under_way, touch);
    close(touch->root_fd);
    if (touch->outcome != NULL) {
        *touch->outcome = status;
        pthread_cond_signal(&touches.ended);
    }
    pthread_mutex_unlock(&touches.mutex);
    free(touch);
}

static int submit_and_wait_locked(struct touch *touch)
{
    const uint64_t end_ms = monotonic_ms() + PATIENCE_MS;
    int outcome = -1;
    touch->outcome = &outcome;
    LL_PREPEND(touches.under_way, touch);
    workers_submit(&touches.workers, &touch->work);
    while (outcome < 0 && wait_until_ms(&touches.ended, &touches.mutex, end_ms) == 0) {
    }
    if (outcome >= 0) {
        return outcome;
    }
    touch->outcome = NULL;
    return EINPROGRESS;
}

static int touch_locked(int root_fd, const char *path)
{
    for (struct touch *earlier = touches.under_way; earlier != NULL; earlier = earlier->next) {
        if (strcmp(earlier->path, path) == 0) {
            earlier->is_wanted = true;
            close(root_fd);
            return EINPROGRESS;
        }
    }
    struct touch *touch = touches.has_workers ? malloc(sizeof *touch) : NULL;
    if (touch == NULL) {
        const int status = call_at(root_fd, path, set_mtime);
        close(root_fd);
        return status;
    }
    *touch = (struct touch){.work.run = run_touch, .root_fd = root_fd, .is_wanted = true};
    (void)snprintf(touch->path, sizeof touch->path, "%s", path);
    return submit_and_wait_locked(touch);
}

int notify_touch(int root_fd, const char *path)
{
    if (!touches.has_workers) {
        touches.has_workers = workers_start(&touches.workers, WORKERS_THREADS_MAX) == 0;
        touches.workers.is_elastic = true;
    }
    pthread_mutex_lock(&touches.mutex);
    int status = touch_locked(root_fd, path);
    if (touches.late_refusal != 0) {
        status = touches.late_refusal;
        touches.late_refusal = 0;
    }
    pthread_mutex_unlock(&touches.mutex);
    return status;
}
