/*
 * job_guard.h - a process that kills the running jobs when the worker cannot: it has died, or is frozen past a timeout.
 *
 * The guard is a fork of the worker, so it shares the worker's connection to the daemon, or its lock on the log. An
 * entry therefore reaches no other worker before its job is gone.
 *
 * The guard knows every job. A job's first process writes its own pid into a record before it executes the command,
 * and until then it holds the lifeline open. The job stays the worker's child, so its $PPID names the worker.
 */
#ifndef WALRUS_TOOLS_JOB_GUARD_H
#define WALRUS_TOOLS_JOB_GUARD_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#include "tools/worker/job_processes.h"

#define JOB_GUARD_RECORDS_MAX 1024U

/* One job, in memory that the worker, the guard and a starting job share. The worker fills it while `leader` is 0. */
struct job_record {
    _Atomic pid_t leader; /* set by that process; the worker clears it before it reaps the process */
    struct job_identity identity;
    _Atomic uint64_t ends_by_ns; /* a worker that is not frozen has killed the job by then; 0: no limit */
    atomic_bool was_overdue;     /* so the guard has killed it */
    atomic_int start_failure;    /* the errno with which the leader failed to execute the command */
};

/* Zero-initialize. Not thread-safe, but each record may be used by another thread. */
struct job_guard {
    pid_t pid;    /* the caller sets it to 0 if it has reaped the guard */
    int lifeline; /* the guard acts when this pipe closes */
    struct job_record *records;
    size_t record_count;
};

/*
 * Starts the guard unless it runs already. Call it with the log open, and with no job's input open, because the guard
 * would inherit that. Returns 0 or an errno.
 */
int job_guard_start(struct job_guard *guard, size_t record_count);

/* Stops the guard, if it runs. Call it when no job runs, and before closing the log. */
void job_guard_stop(struct job_guard *guard);

#endif
