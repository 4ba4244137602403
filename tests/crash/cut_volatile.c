/* cut_volatile.c - see cut_volatile.h. */
#include "cut_volatile.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "support/comes_true.h"

static void sleep_ms(long ms)
{
    nanosleep(&(struct timespec){.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000}, NULL);
}

/* Quiet, and gone when this process is. */
static pid_t start(char *const arguments[])
{
    pid_t child = fork();
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        int nowhere = open("/dev/null", O_RDWR | O_CLOEXEC);
        dup2(nowhere, 1);
        dup2(nowhere, 2);
        execvp(arguments[0], arguments);
        _exit(127);
    }
    return child > 0 ? child : 0;
}

static void end(pid_t *process)
{
    if (*process != 0) {
        kill(*process, SIGKILL);
        waitpid(*process, NULL, 0);
    }
    *process = 0;
}

/* Waits for a socket, or for a file with something in it. */
static bool appears(const char *path, pid_t *maker, bool wants_size, char why[200])
{
    struct stat st;
    for (unsigned i = 0; i < WAIT_LIMIT_MS; i++, sleep_ms(1)) {
        if (stat(path, &st) == 0 && (!wants_size || st.st_size > 0))
            return true;
        if (*maker == 0 || waitpid(*maker, NULL, WNOHANG) == *maker) {
            *maker = 0;
            break;
        }
    }
    snprintf(why, 200, "%.150s does not appear: no nbdkit, or no nbdfuse?", path);
    return false;
}

static bool start_nbdfuse(struct cut_volatile *disk, char why[200])
{
    char *arguments[] = {(char *)"nbdfuse", disk->file, (char *)"--unix", disk->socket, NULL};
    disk->nbdfuse = start(arguments);
    return appears(disk->file, &disk->nbdfuse, true, why);
}

static void end_nbdfuse(struct cut_volatile *disk)
{
    end(&disk->nbdfuse);
    (void)COMES_TRUE(umount2(disk->file, 0) == 0 || errno != EBUSY);
    (void)umount2(disk->file, MNT_DETACH);
}

static bool start_nbdkit(struct cut_volatile *disk, uint64_t bytes, char why[200])
{
    char self[PATH_MAX], plugin[PATH_MAX], size[40], control[440];
    ssize_t n = readlink("/proc/self/exe", self, sizeof(self) - 1);
    self[n > 0 ? n : 0] = '\0';
    snprintf(plugin, sizeof(plugin), "%.4000s/volatile_disk.so", dirname(self));
    snprintf(size, sizeof(size), "size=%llu", (unsigned long long)bytes);
    snprintf(control, sizeof(control), "control=%.400s", disk->control_file);
    char *arguments[] = {(char *)"nbdkit", (char *)"-f", (char *)"-U", disk->socket, plugin, size, control, NULL};
    disk->nbdkit = start(arguments);
    return appears(disk->socket, &disk->nbdkit, false, why);
}

bool cut_volatile_start(struct cut_volatile *disk, const char *directory, uint64_t bytes, char why[200])
{
    memset(disk, 0, sizeof(*disk));
    snprintf(disk->socket, sizeof(disk->socket), "%.300s/volatile.socket", directory);
    snprintf(disk->file, sizeof(disk->file), "%.300s/volatile.image", directory);
    snprintf(disk->control_file, sizeof(disk->control_file), "%.300s/volatile.control", directory);
    int file = open(disk->file, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    int fd = open(disk->control_file, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    void *mapped = MAP_FAILED;
    if (file >= 0 && fd >= 0 && ftruncate(fd, sizeof(*disk->control)) == 0)
        mapped = mmap(NULL, sizeof(*disk->control), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (mapped == MAP_FAILED)
        snprintf(why, 200, "%.150s: %s", disk->control_file, strerror(errno));
    else
        disk->control = mapped;
    if (file >= 0)
        close(file);
    if (fd >= 0)
        close(fd);
    if (disk->control && start_nbdkit(disk, bytes, why) && start_nbdfuse(disk, why))
        return true;
    cut_volatile_stop(disk);
    return false;
}

void cut_volatile_cut(struct cut_volatile *disk, uint64_t seed)
{
    atomic_store(&disk->control->seed, seed);
    atomic_store(&disk->control->cut, 1);
}

bool cut_volatile_restart(struct cut_volatile *disk, char why[200])
{
    /* The cut is carried out by the first request that meets it: let there be one. */
    int fd = open(disk->file, O_RDWR | O_CLOEXEC);
    if (fd >= 0) {
        (void)fsync(fd);
        close(fd);
    }
    end_nbdfuse(disk); /* and with it the pages that the kernel has of its file */
    atomic_store(&disk->control->failing_writes, 0);
    atomic_store(&disk->control->failing_flushes, 0);
    atomic_store(&disk->control->cut, 0);
    return start_nbdfuse(disk, why);
}

void cut_volatile_stop(struct cut_volatile *disk)
{
    end_nbdfuse(disk);
    end(&disk->nbdkit);
    if (disk->control)
        munmap(disk->control, sizeof(*disk->control));
    disk->control = NULL;
    unlink(disk->file);
    unlink(disk->socket);
    unlink(disk->control_file);
}
