#include "tools/cli/child.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "service/base/signals.h"
#include "tools/cli/cli.h"

extern char **environ;

int child_start(char *const argv[], int child_fd, pid_t *child, int *ours)
{
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t defaults;
    int ends[2];
    int theirs = child_fd == STDIN_FILENO ? 0 : 1;
    int failed;

    if (pipe2(ends, O_CLOEXEC) != 0)
        return errno;
    sigemptyset(&defaults);
    sigaddset(&defaults, SIGPIPE); /* which main() ignores */
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigdefault(&attributes, &defaults);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF);
    posix_spawn_file_actions_init(&actions);
    failed = posix_spawn_file_actions_adddup2(&actions, ends[theirs], child_fd);
    if (failed == 0)
        failed = posix_spawnp(child, argv[0], &actions, &attributes, argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    close(ends[theirs]);
    if (failed != 0)
        close(ends[1 - theirs]);
    *ours = ends[1 - theirs];
    return failed;
}

/* However often the child has to be told. */
int child_wait(pid_t child)
{
    int wait_status;

    for (;;) {
        if (cli_stop_signal() != 0)
            signal_process(child, cli_stop_signal());
        if (waitpid(child, &wait_status, 0) == child)
            return wait_status;
        if (errno != EINTR)
            return -1;
    }
}

bool child_succeeded(int wait_status)
{
    return WIFEXITED(wait_status) && WEXITSTATUS(wait_status) == 0;
}

const char *child_end_text(int wait_status, char text[CHILD_END_MAX])
{
    if (WIFEXITED(wait_status))
        snprintf(text, CHILD_END_MAX, "exited with code %d", WEXITSTATUS(wait_status));
    else
        snprintf(text, CHILD_END_MAX, "was killed by signal %d", WIFSIGNALED(wait_status) ? WTERMSIG(wait_status) : 0);
    return text;
}
