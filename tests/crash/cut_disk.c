/* cut_disk.c - see cut_disk.h. */
#include "cut_disk.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/loop.h>
#include <spawn.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "support/comes_true.h"

#define IMAGE_BYTES ((off_t)320 << 20) /* the least that mkfs.xfs takes is 300 MB; the file is sparse */
#define SHUTDOWN_IOCTL _IOR('X', 125, uint32_t)
#define SHUTDOWN_LOG_FLUSHED 1u
#define SHUTDOWN_AT_ONCE 2u

extern char **environ;

static bool failed(char why[200], const char *what)
{
    snprintf(why, 200, "%s: %s", what, strerror(errno));
    return false;
}

/* The nth free loop device may be taken by somebody else meanwhile. */
static bool attach(struct cut_disk *disk, char why[200])
{
    int control = open("/dev/loop-control", O_RDWR | O_CLOEXEC);
    if (control < 0)
        return failed(why, "/dev/loop-control");
    int image = open(disk->image, O_RDWR | O_CLOEXEC);
    for (int i = 0; image >= 0 && disk->device_fd < 0 && i < 50; i++) {
        int number = ioctl(control, LOOP_CTL_GET_FREE);
        snprintf(disk->device, sizeof(disk->device), "/dev/loop%d", number);
        int fd = number >= 0 ? open(disk->device, O_RDWR | O_CLOEXEC) : -1;
        struct loop_config config = {.fd = (uint32_t)image};
        if (fd >= 0 && ioctl(fd, LOOP_CONFIGURE, &config) == 0)
            disk->device_fd = fd;
        else if (fd >= 0)
            close(fd);
    }
    close(control);
    if (image >= 0)
        close(image);
    return disk->device_fd >= 0 || failed(why, "no loop device");
}

static void detach(struct cut_disk *disk)
{
    if (disk->device_fd >= 0) {
        (void)ioctl(disk->device_fd, LOOP_CLR_FD);
        close(disk->device_fd);
    }
    disk->device_fd = -1;
}

static bool make_file_system(struct cut_disk *disk, char why[200])
{
    char program[16];
    snprintf(program, sizeof(program), "mkfs.%s", disk->type);
    char *ext4[] = {program, (char *)"-q", (char *)"-F", (char *)"-E", (char *)"nodiscard", disk->device, NULL};
    char *xfs[] = {program, (char *)"-q", (char *)"-f", (char *)"-K", disk->device, NULL};
    posix_spawn_file_actions_t quiet;
    posix_spawn_file_actions_init(&quiet);
    posix_spawn_file_actions_addopen(&quiet, 2, "/dev/null", O_WRONLY, 0);
    pid_t child;
    int rc = posix_spawnp(&child, program, &quiet, NULL, strcmp(disk->type, "xfs") == 0 ? xfs : ext4, environ);
    posix_spawn_file_actions_destroy(&quiet);
    int status = -1;
    if (rc == 0)
        waitpid(child, &status, 0);
    if (rc != 0 || status != 0)
        snprintf(why, 200, "%s: %s", program, rc != 0 ? strerror(rc) : "failed");
    return rc == 0 && status == 0;
}

static bool mount_it(struct cut_disk *disk, char why[200])
{
    /* A file system that goes on after it has met an error has no promises left to keep. */
    const char *options = strcmp(disk->type, "xfs") == 0 ? "nouuid" : "errors=remount-ro";
    if (mount(disk->device, disk->where, disk->type, MS_NOATIME, options) != 0)
        return failed(why, "mount");
    disk->mounted = true;
    return true;
}

/* A process that was killed lets go of its files a little later, if io_uring used them. */
static bool unmount(struct cut_disk *disk, char why[200])
{
    if (disk->mounted)
        (void)COMES_TRUE(!(disk->mounted = umount2(disk->where, 0) != 0) || errno != EBUSY);
    if (disk->mounted)
        return failed(why, "umount");
    /* Another process's new mount namespace keeps a copy of the mount, until the mount point is removed. */
    return (rmdir(disk->where) == 0 && mkdir(disk->where, 0700) == 0) || failed(why, disk->where);
}

static bool make_image(struct cut_disk *disk, char why[200])
{
    int fd = open(disk->image, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    bool made = fd >= 0 && ftruncate(fd, IMAGE_BYTES) == 0;
    if (!made)
        failed(why, disk->image);
    if (fd >= 0)
        close(fd);
    return made;
}

const char *cut_disk_name(const struct cut_disk *disk, char text[24])
{
    snprintf(text, 24, "%s%s", disk->is_volatile ? "volatile " : "", disk->type);
    return text;
}

bool cut_disk_make(struct cut_disk *disk, const char *directory, const char *type, bool is_volatile, char why[200])
{
    memset(disk, 0, sizeof(*disk));
    disk->device_fd = -1;
    snprintf(disk->type, sizeof(disk->type), "%s", type);
    snprintf(disk->image, sizeof(disk->image), "%.300s/%s.image", directory, type);
    snprintf(disk->where, sizeof(disk->where), "%.300s/%s", directory, type);
    if (is_volatile) {
        if (!cut_volatile_start(&disk->medium, directory, (uint64_t)IMAGE_BYTES, why))
            return false;
        disk->is_volatile = true;
        snprintf(disk->image, sizeof(disk->image), "%s", disk->medium.file);
    } else if (!make_image(disk, why)) {
        return false;
    }
    if ((mkdir(disk->where, 0700) == 0 || failed(why, disk->where)) && attach(disk, why) &&
        make_file_system(disk, why) && mount_it(disk, why))
        return true;
    cut_disk_remove(disk, false);
    return false;
}

bool cut_disk_cut(struct cut_disk *disk, uint64_t seed, char why[200])
{
    if (disk->is_volatile) {
        cut_volatile_cut(&disk->medium, seed);
        return true;
    }
    uint32_t how = seed % 4 == 0 ? SHUTDOWN_LOG_FLUSHED : SHUTDOWN_AT_ONCE;
    int fd = open(disk->where, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool done = fd >= 0 && ioctl(fd, SHUTDOWN_IOCTL, &how) == 0;
    if (!done)
        failed(why, "shutdown ioctl");
    if (fd >= 0)
        close(fd);
    return done;
}

bool cut_disk_remount(struct cut_disk *disk, char why[200])
{
    if (!unmount(disk, why))
        return false;
    detach(disk); /* and with it the pages that the kernel has of the device: no memory outlives a power cut */
    if (disk->is_volatile && !cut_volatile_restart(&disk->medium, why))
        return false;
    return attach(disk, why) && mount_it(disk, why);
}

bool cut_disk_is_spoiled(const struct cut_disk *disk)
{
    char path[100], text[24] = "0";
    if (!disk->mounted)
        return true;
    snprintf(path, sizeof(path), "/sys/fs/ext4/%s/errors_count", disk->device + strlen("/dev/"));
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t n = read(fd, text, sizeof(text) - 1);
    close(fd);
    return n > 0 && atoi(text) > 0;
}

bool cut_disk_renew(struct cut_disk *disk, char why[200])
{
    return unmount(disk, why) && make_file_system(disk, why) && mount_it(disk, why);
}

/* As it was found, and perhaps gone on with by who found it. */
static void keep_log(const struct cut_disk *disk)
{
    char command[900];
    snprintf(command, sizeof(command), "cp -a '%s/log' '%s.log'", disk->where, disk->where);
    if (system(command) != 0)
        fprintf(stderr, "power_cut: the log cannot be copied\n");
}

void cut_disk_remove(struct cut_disk *disk, bool keep)
{
    char why[200];
    if (keep && disk->mounted)
        keep_log(disk);
    if (!unmount(disk, why))
        (void)umount2(disk->where, MNT_DETACH);
    detach(disk);
    rmdir(disk->where);
    if (disk->is_volatile)
        cut_volatile_stop(&disk->medium);
    else
        unlink(disk->image);
}
