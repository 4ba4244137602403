/*
 * job_runner.h - a thread that runs one job at a time.
 *
 * It never calls the log, so a job's timeout and its stop signal work while the worker waits for a daemon or a cluster.
 * The calls below are for one thread.
 */
#ifndef WALRUS_TOOLS_JOB_RUNNER_H
#define WALRUS_TOOLS_JOB_RUNNER_H

#include <pthread.h>

#include "tools/worker/job.h"

enum job_runner_state { RUNNER_IDLE, RUNNER_BUSY, RUNNER_CLOSING };

/* Zero-initialize. */
struct job_runner {
    struct job job; /* the caller's while the runner is not busy */
    bool is_open;
    pthread_t thread;
    int ended_fd;
    _Atomic enum job_runner_state state;
};

/* Starts the thread unless it runs already. It adds to the eventfd `ended_fd` after each job. Returns 0 or an errno. */
int job_runner_open(struct job_runner *runner, int ended_fd);

/* Runs runner->job. */
void job_runner_start(struct job_runner *runner);

bool job_runner_is_busy(const struct job_runner *runner);

/* Makes the job notice `is_lost` or a stop signal now. */
void job_runner_wake(const struct job_runner *runner);

/* The runner must not be busy. */
void job_runner_close(struct job_runner *runner);

#endif
