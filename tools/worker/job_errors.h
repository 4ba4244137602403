/*
 * job_errors.h - passes the standard error of a job on to the worker's, and keeps its end for a dead letter.
 *
 * The job gets a pseudo-terminal if the worker's standard error is a terminal, and otherwise a pipe. While the job
 * runs, nothing here waits, so a slow reader blocks the job but not its timeout. Only one thread may open relays.
 */
#ifndef WALRUS_TOOLS_JOB_ERRORS_H
#define WALRUS_TOOLS_JOB_ERRORS_H

#include <poll.h>
#include <stdbool.h>
#include <stddef.h>

#include <walrus/walrus_jobs.h>

#define JOB_ERRORS_READ_BYTES ((size_t)64 << 10) /* all that a pipe holds, so that a read cuts no write */

struct job_errors {
    int job_fd; /* for the job's standard error; -1 if it keeps the worker's */
    int fd;     /* -1 once all is read */
    char unsent[JOB_ERRORS_READ_BYTES * 2];
    size_t unsent_start, unsent_end;
    char tail[2 * WALRUS_DETAIL_MAX];
    size_t tail_length;
    bool is_cut; /* the tail lacks the beginning */
};

/* Forgets the earlier tail. Without `relays`, or without a free descriptor, the job keeps the worker's. */
void job_errors_open(struct job_errors *errors, bool relays);

/* Call it once the job has inherited `job_fd`. */
void job_errors_hand_over(struct job_errors *errors);

/* What to poll for before the next job_errors_move(). */
struct pollfd job_errors_event(const struct job_errors *errors);
void job_errors_move(struct job_errors *errors);

/* Passes the rest on. If the job has left a process behind, or the reader is slow, another process goes on with that.
 */
void job_errors_close(struct job_errors *errors);

/* Writes `why`, and as much of the tail as fits. */
void job_errors_describe(const struct job_errors *errors, const char *why, char detail[WALRUS_DETAIL_MAX + 1]);

#endif
