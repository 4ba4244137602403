#include "tools/cli/mount_users.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/host/proc.h"

#define SHOWN_MAX 8U
#define PROC_PATH_BYTES 64

/* stat() would wait for a daemon that hangs, but readlink() does not. */
static bool leads_into(int directory, const char *link, const char *mountpoint)
{
    char target[PATH_MAX];
    size_t length = strlen(mountpoint);
    ssize_t got = readlinkat(directory, link, target, sizeof(target));

    return got >= (ssize_t)length && memcmp(target, mountpoint, length) == 0 &&
           ((size_t)got == length || target[length] == '/');
}

static bool uses_mount(long pid, const char *mountpoint)
{
    char path[PROC_PATH_BYTES];

    (void)snprintf(path, sizeof(path), "/proc/%ld/fd", pid);
    DIR *files = opendir(path);
    if (files == NULL)
        return false;
    bool uses = leads_into(dirfd(files), "../cwd", mountpoint);
    for (const struct dirent *file; !uses && (file = readdir(files)) != NULL;)
        uses = leads_into(dirfd(files), file->d_name, mountpoint);
    closedir(files);
    return uses;
}

static void add_process(struct buffer *text, long pid)
{
    char name[32];

    (void)proc_read((pid_t)pid, "comm", name, sizeof(name));
    buffer_printf(text, "%ld (%.*s)", pid, (int)strcspn(name, "\n"), name);
}

unsigned mount_users_describe(struct buffer *text, const char *mountpoint, pid_t daemon)
{
    DIR *processes = opendir("/proc");
    unsigned count = 0;

    for (const struct dirent *entry; processes != NULL && (entry = readdir(processes)) != NULL;) {
        long pid = strtol(entry->d_name, NULL, 10);

        if (pid <= 0 || pid == getpid() || pid == daemon || !uses_mount(pid, mountpoint) || ++count > SHOWN_MAX)
            continue;
        buffer_printf(text, "%s", count > 1 ? ", " : "");
        add_process(text, pid);
    }
    if (processes != NULL)
        closedir(processes);
    if (count > SHOWN_MAX)
        buffer_printf(text, " and %u more", count - SHOWN_MAX);
    buffer_append(text, "", 1);
    return count;
}
