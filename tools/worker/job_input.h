/*
 * job_input.h - the standard input of a job: a pipe, a file in memory, or /dev/null. None makes the worker wait for the
 * job.
 *
 * A job must never see the end of its input before the end of the entry. An entry that fits into the pipe is there
 * before the job starts. A larger one is written by a process of its own, the feeder, which outlives the worker.
 * The feeder may be killed too, so a copy of the pipe's write end waits in the queue of a socket, the anchor, until the
 * last byte is written. The worker and the job hold the anchor. A job whose feeder dies therefore blocks, and the
 * worker ends it.
 *
 * A program that handles only the first entry of a batch would take the others into its buffer, and they would count
 * as read. So the feeder writes them into the pipe only once the first entry has left it. Not thread-safe.
 */
#ifndef WALRUS_TOOLS_JOB_INPUT_H
#define WALRUS_TOOLS_JOB_INPUT_H

#include <stdbool.h>

#include "service/base/buffer.h"

enum job_input_kind { JOB_INPUT_PIPE, JOB_INPUT_FILE, JOB_INPUT_NONE };

struct job_input {
    int fd;     /* for the job's standard input */
    int anchor; /* the job must inherit it; -1 if there is no feeder. poll() reports POLLHUP when the feeder exits */
};

/*
 * The first entry ends at `first_bytes`. Returns 0 or an errno. Call job_input_close() in both cases. The calling
 * thread must reap the feeder.
 */
int job_input_open(struct job_input *input, enum job_input_kind kind, const struct buffer *bytes, size_t first_bytes);

/*
 * The same with JOB_INPUT_FILE. Unless `kept_fd` is NULL, the file stays open there for the next job, which then needs
 * no new pages. It starts as -1, and the caller closes it.
 */
int job_input_open_file(struct job_input *input, const struct buffer *bytes, int *kept_fd);

/* Call it once the feeder has exited. Returns false if it left the entry incomplete. */
bool job_input_complete(struct job_input *input);

/* Call it once the job has exited. True if it has left more than a last delimiter unread. In doubt it is false. */
bool job_input_has_rest(const struct job_input *input);

/* A feeder goes on for as long as a process that the job left behind can read. */
void job_input_close(struct job_input *input);

#endif
