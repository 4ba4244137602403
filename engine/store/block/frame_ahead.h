/*
 * frame_ahead.h - a thread that decodes the frames which a sequential reader needs next.
 *
 * No reader ever waits for this thread, so it does no harm if the scheduler starves it or a fork loses it. The thread
 * takes no lock, does no I/O and holds no block: a reader brings the stored bytes and the memory for the result. A job
 * belongs to the first thread that claims it, which may be a reader.
 */
#ifndef WALRUS_STORE_FRAME_AHEAD_H
#define WALRUS_STORE_FRAME_AHEAD_H

#include <stdatomic.h>

#include "base/thread.h"
#include "base/wait_word.h"
#include "format/pack_frame.h"

#define FRAME_AHEAD_JOBS 8U
#define FRAME_AHEAD_RUNS 3U

/*
 * The cache's lock guards the step from DONE to IDLE, and the reservation of an idle job. The reader that has reserved
 * a job makes it ASKED. Any thread may claim it with the step to DECODING, and only that thread makes it DONE.
 */
enum frame_job_state { FRAME_JOB_IDLE, FRAME_JOB_ASKED, FRAME_JOB_DECODING, FRAME_JOB_DONE };

/* One call of frame_decode_stream() or frame_decode(). */
struct frame_job {
    _Atomic enum frame_job_state state;
    _Atomic uint64_t turn; /* the lowest is decoded first */
    /* The thread that has claimed the job uses these until the state is FRAME_JOB_DONE. */
    struct frame_origin origin;
    struct pack_frame frame;
    uint8_t *stored; /* FRAME_STORED_MAX bytes, or NULL before the first use */
    bool is_stream;
    void *decoded; /* a struct frame_stream, or the records */
    size_t capacity;
    int result;
};

/* Consecutive frames of one topic that have been read to their ends. */
struct frame_run {
    const void *topic; /* only compared */
    uint64_t start_offset;
    uint64_t end_offset;
};

struct frame_ahead {
    struct worker_thread worker;
    struct frame_coder *coder; /* the thread's */
    struct wait_word asked;
    atomic_bool is_ending;
    _Atomic uint64_t next_turn;
    struct frame_job jobs[FRAME_AHEAD_JOBS];
    struct frame_run runs[FRAME_AHEAD_RUNS]; /* the latest comes first */
};

void frame_ahead_init(struct frame_ahead *ahead);
/* Ends the thread. What the jobs have decoded remains the caller's. */
void frame_ahead_fini(struct frame_ahead *ahead);

/*
 * Notes that a reader has reached the end of a frame. Returns the number of frames that are worth decoding ahead of
 * that reader. The caller serializes these calls.
 */
unsigned frame_ahead_depth(struct frame_ahead *ahead, const struct frame_run *frame);

/* Starts the thread if necessary, and gives an idle job its buffer. Returns false if either fails. */
bool frame_ahead_prepare(struct frame_ahead *ahead, struct frame_job *job);
/* Queues a job that the caller has filled in. */
void frame_ahead_ask(struct frame_ahead *ahead, struct frame_job *job);

/* Runs the job in the calling thread. Returns false if another thread has claimed it. */
bool frame_job_try(struct frame_job *job, struct frame_coder *coder);
/* The same for the oldest job in the queue. Returns false if the queue is empty. */
bool frame_ahead_run_next(struct frame_ahead *ahead, struct frame_coder *coder);

#endif
