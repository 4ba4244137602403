/*
 * spawn.c - the mounter forks twice, and the grandchild writes its process id to the channel, moves its descriptors to
 * the numbers of spawn.h, and runs the installed program. After a failure it writes the reason to the file of messages
 * and exits. The daemon then sees the channel close.
 */
#include "fs/process/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/process/command_line.h"
#include "fs/process/notify.h"
#include "fs/process/own_paths.h"

static char program[2 * PATH_MAX];
static char directory[PATH_MAX]; /* in which the first daemon was started; empty if it is unknown */

/* Not /proc/self/exe: an upgrade may point a symbolic link in the path at the new version. */
void spawn_init(void)
{
    const char *path = (const char *)getauxval(AT_EXECFN); /* NOLINT(performance-no-int-to-ptr): the call's type */
    if (getcwd(directory, sizeof directory) != NULL && path != NULL && path[0] != '/') {
        snprintf(program, sizeof program, "%s/%s", directory, path);
    } else if (path != NULL) {
        snprintf(program, sizeof program, "%s", path);
    }
}

static bool arrange_descriptors(const struct spawn_fds *fds)
{
    const int targets[] = {SPAWN_FD_CHANNEL, SPAWN_FD_STDERR, SPAWN_FD_METRICS, STDERR_FILENO};
    int sources[] = {fds->channel, STDERR_FILENO, fds->metrics, fds->messages};
    /* First out of the way, since a source may have the number of a target. */
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        if (sources[i] >= 0) {
            sources[i] = fcntl(sources[i], F_DUPFD_CLOEXEC, SPAWN_FD_END);
            if (sources[i] < 0) {
                return false;
            }
        }
    }
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        if (sources[i] < 0) {
            close(targets[i]);
        } else if (dup2(sources[i], targets[i]) < 0) {
            return false;
        }
    }
    (void)syscall(SYS_close_range, SPAWN_FD_END, ~0U, 0);
    return true;
}

static void become_successor(const struct fs_options *options, const struct spawn_fds *fds)
{
    struct fuse_args arguments = FUSE_ARGS_INIT(0, NULL);
    pid_t pid = getpid();
    int messages = fds->messages;
    (void)signal(SIGHUP, SIG_DFL);
    (void)signal(SIGINT, SIG_DFL);
    (void)signal(SIGTERM, SIG_DFL);
    if (write(fds->channel, &pid, sizeof pid) == sizeof pid && arrange_descriptors(fds)) {
        messages = STDERR_FILENO;
        const char *hidden =
            own_paths_enter_mount(program, options->mountpoint) ? program : own_paths_hidden_input(options, directory);
        if (hidden != NULL) {
            dprintf(messages, "cannot use %s: the path leads into the daemon's own mount\n", hidden);
            return;
        }
        if (options_successor_arguments(options, directory, &arguments)) {
            notify_export();
            execv(program, arguments.argv);
        }
    }
    dprintf(messages, "cannot run %s: %s\n", program, strerror(errno));
}

void spawn_successor(const struct fs_options *options, const struct spawn_fds *fds)
{
    pid_t child = fork();
    if (child == 0) {
        /* As an orphan the successor becomes a child of the service manager, which then sees it exit. */
        child = fork();
        if (child == 0) {
            become_successor(options, fds);
        } else if (child < 0) {
            dprintf(fds->messages, "cannot create a process: %s\n", strerror(errno));
        }
        _exit(child == 0);
    }
    if (child < 0) {
        dprintf(fds->messages, "cannot create a process: %s\n", strerror(errno));
    } else {
        (void)waitpid(child, NULL, 0);
    }
}
