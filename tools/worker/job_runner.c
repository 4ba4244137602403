#include "tools/worker/job_runner.h"

#include <errno.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define STACK_BYTES ((size_t)512 << 10)

static void *run_jobs(void *context)
{
    struct job_runner *runner = context;

    while (runner->state != RUNNER_CLOSING) {
        job_sleep(&runner->job);
        if (runner->state != RUNNER_BUSY)
            continue;
        job_run(&runner->job);
        runner->state = RUNNER_IDLE;
        (void)eventfd_write(runner->ended_fd, 1);
    }
    job_dismiss(&runner->job);
    return NULL;
}

int job_runner_open(struct job_runner *runner, int ended_fd)
{
    pthread_attr_t attributes;
    sigset_t all;

    if (runner->is_open)
        return 0;
    runner->ended_fd = ended_fd;
    runner->state = RUNNER_IDLE;
    runner->job.wake_fd = eventfd(0, EFD_CLOEXEC);
    if (runner->job.wake_fd < 0)
        return errno;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_BYTES);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &runner->job.blocked_signals);
    int failure = pthread_create(&runner->thread, &attributes, run_jobs, runner);
    pthread_sigmask(SIG_SETMASK, &runner->job.blocked_signals, NULL);
    pthread_attr_destroy(&attributes);
    runner->is_open = failure == 0;
    if (failure != 0)
        close(runner->job.wake_fd);
    return failure;
}

void job_runner_start(struct job_runner *runner)
{
    runner->state = RUNNER_BUSY;
    job_runner_wake(runner);
}

bool job_runner_is_busy(const struct job_runner *runner)
{
    return runner->state == RUNNER_BUSY;
}

void job_runner_wake(const struct job_runner *runner)
{
    (void)eventfd_write(runner->job.wake_fd, 1);
}

void job_runner_close(struct job_runner *runner)
{
    if (!runner->is_open)
        return;
    runner->state = RUNNER_CLOSING;
    job_runner_wake(runner);
    pthread_join(runner->thread, NULL);
    close(runner->job.wake_fd);
    runner->is_open = false;
}
