#include "fs/mount_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/state/waiting.h"

#define MOUNTS_FILE "/proc/self/mountinfo"

/* Undoes how a path is written there: \040 for a space, and so on. */
static void unescape(char *path)
{
    char *to = path;
    while (*path != '\0') {
        unsigned value;
        if (path[0] == '\\' && sscanf(path + 1, "%3o", &value) == 1) {
            *to++ = (char)value;
            path += 4;
        } else {
            *to++ = *path++;
        }
    }
    *to = '\0';
}

struct mount_line {
    const char *device;
    char *path;
    bool read_only; /* the file system, wherever it is mounted */
};

/* Takes a line of MOUNTS_FILE apart, in place. */
static bool parse_line(char *line, struct mount_line *mount)
{
    char *rest = NULL;
    const char *file_system = strstr(line, " - ");
    const char *options = file_system != NULL ? strrchr(file_system, ' ') : NULL;
    mount->read_only = options != NULL && strncmp(options, " ro", 3) == 0 && (options[3] == ',' || options[3] == '\n');
    strtok_r(line, " ", &rest); /* id */
    strtok_r(NULL, " ", &rest); /* id of the parent */
    mount->device = strtok_r(NULL, " ", &rest);
    strtok_r(NULL, " ", &rest); /* what of the file system is mounted */
    mount->path = strtok_r(NULL, " ", &rest);
    return mount->path != NULL;
}

/* Calls visit with each mount, until it returns true. False: it never did, or there is no telling. */
static bool find_mount(bool (*visit)(const struct mount_line *mount, void *context), void *context, bool *failed)
{
    FILE *mounts = fopen(MOUNTS_FILE, "re");
    char *line = NULL;
    size_t capacity = 0;
    bool found = false;
    *failed = mounts == NULL;
    while (!found && mounts != NULL && getline(&line, &capacity, mounts) > 0) {
        struct mount_line mount;
        found = parse_line(line, &mount) && visit(&mount, context);
    }
    free(line);
    if (mounts != NULL) {
        *failed = ferror(mounts) != 0;
        fclose(mounts);
    }
    return found;
}

struct path_search {
    struct mount_watch *watch;
    const char *path;
};

/* The last one with the path counts: it lies over the others. */
static bool note_device(const struct mount_line *mount, void *context)
{
    struct path_search *search = context;
    unescape(mount->path);
    if (strcmp(mount->path, search->path) == 0) {
        snprintf(search->watch->device, sizeof search->watch->device, "%s", mount->device);
    }
    return false;
}

static bool look_at_ours(const struct mount_line *mount, void *context)
{
    const struct mount_watch *watch = context;
    if (strcmp(mount->device, watch->device) != 0) {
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
    bool failed;
    pthread_setname_np(pthread_self(), "walrus-mounts");
    do {
        if (!find_mount(look_at_ours, watch, &failed) && !failed) {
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
    struct path_search search = {.watch = watch, .path = mountpoint};
    bool failed;
    (void)find_mount(note_device, &search, &failed);
    if (watch->device[0] == '\0' || pipe2(watch->stop_fds, O_CLOEXEC) != 0) {
        return;
    }
    watch->mounts_fd = open(MOUNTS_FILE, O_RDONLY | O_CLOEXEC);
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
