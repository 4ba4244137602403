/*
 * job_output.h - the standard output of a job, collected through a pipe. As in a shell's $(...), it is complete once
 * the last process has closed it. Not thread-safe.
 */
#ifndef WALRUS_TOOLS_JOB_OUTPUT_H
#define WALRUS_TOOLS_JOB_OUTPUT_H

#include <stdbool.h>

#include "service/base/buffer.h"

#define JOB_OUTPUT_BYTES_MAX ((size_t)64 << 20)
#define JOB_OUTPUT_REST_MS 1

struct job_output {
    int job_fd;     /* for the job's standard output; -1 if it keeps the worker's */
    int fd;         /* -1 once the output is complete */
    int lost_errno; /* why some of it was dropped, or 0; EFBIG beyond the limit */
    bool is_wide;   /* the pipe has room for what a fast command prints in JOB_OUTPUT_REST_MS */
    bool rests;     /* so the next read may wait that long, and the command's small writes wake nobody */
    struct buffer bytes;
};

/* Forgets the earlier output. Without `collects` there is no pipe. Returns 0 or an errno. */
int job_output_open(struct job_output *output, bool collects);

/* Call it once the job has inherited `job_fd`. */
void job_output_hand_over(struct job_output *output);

/* Takes what the pipe has, without waiting. */
void job_output_read(struct job_output *output);

/* Keeps the bytes. */
void job_output_close(struct job_output *output);

#endif
