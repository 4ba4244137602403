#include "service/host/proc.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int proc_open(pid_t pid, const char *name)
{
    char path[64];
    (void)snprintf(path, sizeof path, "/proc/%ld/%s", (long)pid, name);
    return open(path, O_RDONLY | O_CLOEXEC);
}

FILE *proc_fopen(pid_t pid, const char *name)
{
    int fd = proc_open(pid, name);
    FILE *file = fd >= 0 ? fdopen(fd, "r") : NULL;
    if (file == NULL && fd >= 0)
        close(fd);
    return file;
}

bool proc_read(pid_t pid, const char *name, char *text, size_t size)
{
    int fd = proc_open(pid, name);
    ssize_t length = fd >= 0 ? read(fd, text, size - 1) : 0;
    text[length > 0 ? length : 0] = '\0';
    if (fd >= 0)
        close(fd);
    return length > 0;
}

uint64_t proc_field_in(const char *stat, enum proc_field field, uint64_t otherwise)
{
    const char *at = strrchr(stat, ')'); /* ends field 2, the name, which may contain any character */
    for (unsigned passed = 2; at != NULL && passed < field; passed++)
        at = strchr(at + 1, ' ');
    if (at == NULL)
        return otherwise;
    return field == PROC_STATE ? (uint8_t)at[1] : strtoull(at, NULL, 10);
}

uint64_t proc_field(pid_t pid, enum proc_field field, uint64_t otherwise)
{
    char stat[PROC_STAT_BYTES];
    (void)proc_read(pid, "stat", stat, sizeof stat);
    return proc_field_in(stat, field, otherwise);
}
