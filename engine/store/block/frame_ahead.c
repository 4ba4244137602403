#include "store/block/frame_ahead.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"

#define DEPTH_MAX 6U /* the readers share these frames, and the cache must keep all until they are read */

void frame_ahead_init(struct frame_ahead *ahead)
{
    memset(ahead, 0, sizeof(*ahead));
    worker_thread_init(&ahead->worker, "walrus-unpack");
    wait_word_init(&ahead->asked);
}

void frame_ahead_fini(struct frame_ahead *ahead)
{
    atomic_store(&ahead->is_ending, true);
    wait_word_wake_all(&ahead->asked);
    worker_thread_end(&ahead->worker);
    worker_thread_fini(&ahead->worker);
    frame_coder_destroy(ahead->coder);
    for (size_t i = 0; i < FRAME_AHEAD_JOBS; i++)
        free(ahead->jobs[i].stored);
}

/* ---- how far to decode ahead ---- */

/* Returns FRAME_AHEAD_RUNS if no run ends at the offset. */
static unsigned find_run(const struct frame_ahead *ahead, const void *topic, uint64_t end_offset)
{
    for (unsigned i = 0; i < FRAME_AHEAD_RUNS; i++) {
        if (ahead->runs[i].topic == topic && ahead->runs[i].end_offset == end_offset)
            return i;
    }
    return FRAME_AHEAD_RUNS;
}

static unsigned depth_of(const struct frame_run *run, unsigned readers)
{
    return (unsigned)min_u64((run->end_offset - run->start_offset) / FRAME_PLAIN_MAX, DEPTH_MAX / readers);
}

/*
 * The depth grows with the length of the run, so less is decoded in vain than the reader has read. Many readers that
 * take turns push each other's runs out of the table, and so nothing is decoded ahead that the cache could not keep.
 */
unsigned frame_ahead_depth(struct frame_ahead *ahead, const struct frame_run *frame)
{
    if (CPU_COUNT(&ahead->worker.cpus) == 1)
        return 0;
    /* A mount repeats a read that could not wait. Perhaps only this second attempt can fetch the next frames. */
    unsigned rank = find_run(ahead, frame->topic, frame->end_offset);
    if (rank < FRAME_AHEAD_RUNS)
        return depth_of(&ahead->runs[rank], FRAME_AHEAD_RUNS);
    struct frame_run run = *frame;
    rank = find_run(ahead, frame->topic, frame->start_offset);
    if (rank < FRAME_AHEAD_RUNS)
        run.start_offset = ahead->runs[rank].start_offset;
    else
        rank = FRAME_AHEAD_RUNS - 1;
    memmove(&ahead->runs[1], &ahead->runs[0], rank * sizeof(run));
    ahead->runs[0] = run;
    return depth_of(&run, rank + 1);
}

/* ---- jobs ---- */

bool frame_job_try(struct frame_job *job, struct frame_coder *coder)
{
    enum frame_job_state expected = FRAME_JOB_ASKED;
    if (!atomic_compare_exchange_strong(&job->state, &expected, FRAME_JOB_DECODING))
        return false;
    size_t wrong_byte;
    if (job->is_stream)
        job->result = frame_decode_stream(coder, &job->origin, &job->frame, job->stored, job->decoded, job->capacity);
    else
        job->result = frame_decode(coder, &job->origin, &job->frame, job->stored, job->decoded, &wrong_byte);
    atomic_store(&job->state, FRAME_JOB_DONE);
    return true;
}

static struct frame_job *oldest_job(struct frame_ahead *ahead)
{
    struct frame_job *oldest = NULL;
    for (struct frame_job *job = ahead->jobs; job < ahead->jobs + FRAME_AHEAD_JOBS; job++) {
        if (atomic_load(&job->state) != FRAME_JOB_ASKED)
            continue;
        if (!oldest || atomic_load(&job->turn) < atomic_load(&oldest->turn))
            oldest = job;
    }
    return oldest;
}

bool frame_ahead_run_next(struct frame_ahead *ahead, struct frame_coder *coder)
{
    for (struct frame_job *job = oldest_job(ahead); job; job = oldest_job(ahead)) {
        if (frame_job_try(job, coder))
            return true;
    }
    return false;
}

/* ---- the thread ---- */

static void *run(void *argument)
{
    struct frame_ahead *ahead = argument;
    for (;;) {
        const uint32_t seen = wait_word_read(&ahead->asked);
        if (atomic_load(&ahead->is_ending))
            return NULL;
        if (!frame_ahead_run_next(ahead, ahead->coder))
            wait_word_sleep(&ahead->asked, seen);
    }
}

bool frame_ahead_prepare(struct frame_ahead *ahead, struct frame_job *job)
{
    if (!job->stored)
        job->stored = malloc(FRAME_STORED_MAX);
    pthread_mutex_lock(&ahead->worker.lock);
    if (!ahead->coder)
        ahead->coder = frame_coder_create();
    const bool is_ready = job->stored && ahead->coder && worker_thread_ready_locked(&ahead->worker, run, ahead);
    pthread_mutex_unlock(&ahead->worker.lock);
    return is_ready;
}

void frame_ahead_ask(struct frame_ahead *ahead, struct frame_job *job)
{
    atomic_store(&job->turn, atomic_fetch_add(&ahead->next_turn, 1));
    atomic_store(&job->state, FRAME_JOB_ASKED);
    wait_word_wake_all(&ahead->asked);
}
