/*
 * job_guard.h - a process that kills the running job when the worker dies, by SIGKILL for example.
 *
 * The guard is a fork of the worker, so it shares the worker's connection to the daemon, or its lock on the log. The
 * entry therefore reaches no other worker before the job is gone. Not thread-safe.
 */
#ifndef WALRUS_TOOLS_JOB_GUARD_H
#define WALRUS_TOOLS_JOB_GUARD_H

#include <sys/types.h>

#include "tools/queue/job_processes.h"

struct job_guard_page;

/* Zero-initialize. */
struct job_guard {
    pid_t pid;
    int lifeline; /* the guard acts when this pipe closes */
    struct job_guard_page *page;
};

/* Starts the guard unless it runs already. Call it with the log open. Returns 0 or an errno. */
int job_guard_start(struct job_guard *guard);

/* Tells a started guard which job runs now; NULL: none. Call it before the job starts, and again with its leader. */
void job_guard_watch(struct job_guard *guard, const struct job_identity *identity);

/* Stops the guard, if it runs. Call it before closing the log. */
void job_guard_stop(struct job_guard *guard);

#endif
