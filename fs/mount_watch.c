#include "fs/mount_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include "fs/helpers/notify_process.h"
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
            notify_process_detach();
            waiting_cancel_all(watch->waitings, ENOTCONN);
            break;
        }
        (void)poll(polled, 2, -1); /* an error: look, and poll again */
    } while (polled[1].revents == 0);
    return NULL;
}

void mount_watch_init(struct mount_watch *watch, const char *mountpoint)
{
    struct mount_entry mount;
    *watch = (struct mount_watch){0};
    if (mount_table_find(mountpoint, &mount) && mount.is_walrus) {
        watch->device = mount.device;
        notify_process_attach(mount.device);
    }
}

static bool has_device(const struct mount_entry *mount, void *device)
{
    return mount->device == *(const dev_t *)device;
}

bool mount_watch_is_unmounted(const struct mount_watch *watch)
{
    dev_t device = watch->device;
    return device != 0 && mount_table_walk(has_device, &device) == ENOENT;
}

void mount_watch_start(struct mount_watch *watch, struct waiting_list *waitings,
                       void (*on_read_only)(void *context, bool read_only), void *context)
{
    *watch = (struct mount_watch){
        .waitings = waitings, .on_read_only = on_read_only, .context = context, .device = watch->device};
    if (watch->device == 0 || pipe2(watch->stop_fds, O_CLOEXEC) != 0) {
        notify_process_detach();
        return;
    }
    watch->mounts_fd = open(MOUNT_TABLE_PATH, O_RDONLY | O_CLOEXEC);
    watch->started = watch->mounts_fd >= 0 && pthread_create(&watch->thread, NULL, watch_main, watch) == 0;
    if (!watch->started) {
        notify_process_detach();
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
