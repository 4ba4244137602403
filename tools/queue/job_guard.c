#include "tools/queue/job_guard.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define EXEC_MS 20 /* for a leader that is inside execve(), where its environment cannot be read yet */

/* Shared memory, so that a job costs no message. */
struct job_guard_page {
    atomic_bool running;
    struct job_identity identity;
};

static _Noreturn void run_guard(int lifeline, const struct job_guard_page *page)
{
    sigset_t all;
    char byte;

    /* What kills the worker's process group, or all processes of its name, must spare the guard. */
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    setsid();
    prctl(PR_SET_NAME, "job-guard");
    while (read(lifeline, &byte, 1) < 0 && errno == EINTR)
        continue;
    if (atomic_load(&page->running)) {
        struct job_processes processes = {.identity = page->identity};

        if (processes.identity.leader == 0)
            poll(NULL, 0, EXEC_MS);
        job_processes_kill(&processes);
    }
    _exit(0);
}

int job_guard_start(struct job_guard *guard)
{
    int ends[2];

    if (guard->page != NULL)
        return 0;
    struct job_guard_page *page = mmap(NULL, sizeof(*page), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (page == MAP_FAILED)
        return errno;
    if (pipe2(ends, O_CLOEXEC) != 0) {
        int failure = errno;

        munmap(page, sizeof(*page));
        return failure;
    }
    *guard = (struct job_guard){.pid = fork(), .lifeline = ends[1], .page = page};
    int failure = guard->pid < 0 ? errno : 0;
    if (guard->pid == 0) {
        close(ends[1]);
        run_guard(ends[0], page);
    }
    close(ends[0]);
    if (failure != 0)
        job_guard_stop(guard);
    return failure;
}

void job_guard_watch(struct job_guard *guard, const struct job_identity *identity)
{
    if (identity != NULL)
        guard->page->identity = *identity;
    atomic_store(&guard->page->running, identity != NULL);
}

void job_guard_stop(struct job_guard *guard)
{
    if (guard->page == NULL)
        return;
    close(guard->lifeline);
    while (guard->pid > 0 && waitpid(guard->pid, NULL, 0) < 0 && errno == EINTR)
        continue;
    munmap(guard->page, sizeof(*guard->page));
    *guard = (struct job_guard){0};
}
