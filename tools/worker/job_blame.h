/*
 * job_blame.h - tells whether a command has failed because of the worker, so that every other job would fail too.
 *
 * An exit code alone never shows that, because a job may exit with 126 or 127 itself. So a failure is the worker's only
 * if a look at the command's files, its syntax or its output confirms it.
 */
#ifndef WALRUS_TOOLS_JOB_BLAME_H
#define WALRUS_TOOLS_JOB_BLAME_H

#include "tools/worker/job_command.h"

#define JOB_WHY_MAX 512

/*
 * If the failure with `wait_status` is the worker's, fills `why` and returns true. It may run a shell to find out.
 * `shares_output`: the command has printed to the worker's standard output.
 */
bool job_blame_worker(const struct job_command *command, int wait_status, bool shares_output, char why[JOB_WHY_MAX]);

#endif
