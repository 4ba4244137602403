/* job.h - runs the command of consume --exec once, within its time limits. Not thread-safe. */
#ifndef WALRUS_TOOLS_JOB_H
#define WALRUS_TOOLS_JOB_H

#include <stdbool.h>
#include <stdint.h>

#include "tools/cli/cli.h"
#include "tools/queue/job_guard.h"

struct job_limits {
    uint64_t timeout_ns;    /* the job fails after this time; 0: never */
    uint64_t stop_ns;       /* after a stop signal, the job may run on for this time */
    uint64_t kill_after_ns; /* between asking the job to exit and SIGKILL */
};

struct job_result {
    int wait_status; /* of the shell */
    bool timed_out;
    bool stopped; /* a stop signal reached the job */
};

/*
 * Runs `sh -c command` with `input` as its standard input, and waits for it. Unless the job exits with 0 in time and
 * on its own, none of its processes runs any more on return. Returns 0, or an errno if the job could not start.
 *
 * The job gets a session of its own. On a terminal it stays in the worker's process group instead, so that prompts and
 * Ctrl-Z work, unless limits->stop_ns requires that Ctrl-C does not reach it.
 */
int job_run(const struct cli *cli, struct job_guard *guard, const char *command, int input,
            const struct job_limits *limits, struct job_result *result);

#endif
