#include "fs/mount_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include "fs/state/waiting.h"
#include "service/host/mount_table.h"

static bool look_at_ours(const struct mount_entry *mount, void *context)
{
    const struct mount_watch *watch = context;
    if (mount->device != watch->device) {
        return false;
    }
    watch->on_read_only(watch->context, mount->read_only);
    return true;
}

static void *watch_main(void *argument)
{
    struct mount_watch *watch = argument;
    struct pollfd polled[2] = {{.fd = watch->mounts_fd, .events = POLLPRI},
                               {.fd = watch->stop_fds[0], .events = POLLIN}};
    pthread_setname_np(pthread_self(), "walrus-mounts");
    do {
        if (mount_table_walk(look_at_ours, watch) == ENOENT) {
            waiting_cancel_all(watch->waitings, ENOTCONN);
            break;
        }
        (void)poll(polled, 2, -1); /* an error: look, and poll again */
    } while (polled[1].revents == 0);
    return NULL;
}

void mount_watch_start(struct mount_watch *watch, const char *mountpoint, struct waiting_list *waitings,
                       void (*on_read_only)(void *context, bool read_only), void *context)
{
    *watch = (struct mount_watch){.waitings = waitings, .on_read_only = on_read_only, .context = context};
    struct mount_entry mount;
    if (!mount_table_find(mountpoint, &mount) || pipe2(watch->stop_fds, O_CLOEXEC) != 0) {
        return;
    }
    watch->device = mount.device;
    watch->mounts_fd = open(MOUNT_TABLE_PATH, O_RDONLY | O_CLOEXEC);
    watch->started = watch->mounts_fd >= 0 && pthread_create(&watch->thread, NULL, watch_main, watch) == 0;
    if (!watch->started) {
        if (watch->mounts_fd >= 0) {
            close(watch->mounts_fd);
        }
        close(watch->stop_fds[0]);
        close(watch->stop_fds[1]);
    }
}

void mount_watch_stop(struct mount_watch *watch)
{
    if (watch->started) {
        close(watch->stop_fds[1]);
        pthread_join(watch->thread, NULL);
        close(watch->stop_fds[0]);
        close(watch->mounts_fd);
    }
}
