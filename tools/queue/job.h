/* job.h - runs the command of consume --exec once, within its time limits. Not thread-safe. */
#ifndef WALRUS_TOOLS_JOB_H
#define WALRUS_TOOLS_JOB_H

#include <stdbool.h>
#include <stdint.h>

#include "tools/cli/cli.h"
#include "tools/queue/job_guard.h"
#include "tools/queue/job_input.h"

struct job_limits {
    uint64_t timeout_ns;    /* the job fails after this time; 0: never */
    uint64_t stop_ns;       /* after a stop signal, the job may run on for this time */
    uint64_t kill_after_ns; /* between asking the job to exit and SIGKILL */
    int daemon_fd;          /* the job is killed when this connection ends; -1: there is no daemon */
};

struct job_result {
    int wait_status; /* of the shell */
    bool timed_out;
    bool stopped; /* a stop signal reached the job */
    bool cut_off; /* the daemon was lost, so another worker may get the entry */
    bool starved; /* the feeder died before the job had the whole entry */
};

/*
 * Runs `sh -c command` with `input` as its standard input, and waits for it. Unless the job exits with 0 in time and
 * on its own, none of its processes runs any more on return. Returns 0, or an errno if the job could not start.
 * The guard must have been started.
 *
 * The job gets a session of its own. On a terminal it stays in the worker's process group instead, so that prompts and
 * Ctrl-Z work, unless limits->stop_ns requires that Ctrl-C does not reach it.
 */
int job_run(const struct cli *cli, struct job_guard *guard, const char *command, struct job_input *input,
            const struct job_limits *limits, struct job_result *result);

/* Waits up to `ms` for the end of the connection to the daemon. Returns whether it has ended. */
bool job_daemon_is_lost(const struct job_limits *limits, int ms);

#endif
