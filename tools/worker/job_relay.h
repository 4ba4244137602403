/*
 * job_relay.h - passes the standard output or error of a job on to the worker's. That keeps the lines of parallel jobs
 * whole, and the end of the errors for a dead letter.
 *
 * The job gets a pseudo-terminal if the worker's stream is a terminal, and otherwise a pipe. While the job runs,
 * nothing here waits, so a slow reader blocks the job but not its timeout. Only one thread may open relays.
 */
#ifndef WALRUS_TOOLS_JOB_RELAY_H
#define WALRUS_TOOLS_JOB_RELAY_H

#include <poll.h>
#include <stddef.h>

#include <walrus/walrus_jobs.h>

#include "service/base/buffer.h"

enum job_relay_mode : uint8_t {
    JOB_RELAY_NONE,  /* the job keeps the worker's stream */
    JOB_RELAY_BYTES, /* are passed on as they come */
    JOB_RELAY_LINES, /* an unfinished line waits for its end */
};

struct job_relay {
    int stream; /* STDOUT_FILENO or STDERR_FILENO */
    enum job_relay_mode mode;
    int job_fd;     /* for the job's stream; -1 if it keeps the worker's */
    int fd;         /* -1 once all is read */
    int lost_errno; /* why some of it was dropped, or 0 */
    struct buffer bytes;
    size_t sent_bytes, ready_bytes; /* the rest of `bytes` is an unfinished line */
    char tail[2 * WALRUS_DETAIL_MAX];
    size_t tail_length;
    bool is_cut; /* the tail lacks the beginning */
};

/* Whether the worker's standard output and error are the same file. */
bool job_relay_streams_are_one(void);

/* Forgets the earlier tail. Without a free descriptor, the job keeps the worker's stream. */
void job_relay_open(struct job_relay *relay, int stream, enum job_relay_mode mode);

/* Call it once the job has inherited `job_fd`. */
void job_relay_hand_over(struct job_relay *relay);

/* What to poll for before the next job_relay_move(). */
struct pollfd job_relay_event(const struct job_relay *relay);
void job_relay_move(struct job_relay *relay);

/* Whether the other relays to its file wait for this one. */
bool job_relay_is_writing(const struct job_relay *relay);

/*
 * Passes the rest on. If the job has left a process behind, or the reader of the errors is slow, another process goes
 * on with that.
 */
void job_relay_close(struct job_relay *relay);

/* Writes `why`, and as much of the tail as fits. */
void job_relay_describe(const struct job_relay *relay, const char *why, char detail[WALRUS_DETAIL_MAX + 1]);

#endif
