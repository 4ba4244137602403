/*
 * jobs.h - the workload "take one job and acknowledge it". A side fills one queue before a run. Each thread is then a
 * worker, until the time is over or the queue is empty. With options->has_results, the acknowledgement also stores
 * the job's line in a second topic. With options->has_producers, the queue is live: it starts empty, and each worker
 * has a producer beside it that adds one job at a time. Only finished jobs are counted.
 */
#ifndef WALRUS_BENCH_JOBS_H
#define WALRUS_BENCH_JOBS_H

#include "tools/bench/compare/bench.h"

#define JOB_BYTES 100U /* of a made-up job, with the newline */
#define JOB_BYTES_MAX 32768U

#define JOBS_BATCH_MAX 100U

static inline unsigned jobs_batch(const struct bench *bench)
{
    return bench->options->batch_jobs > 1 ? bench->options->batch_jobs : 1;
}

/* The jobs in the queue at the start: one batch for every 8 us of a run, and at least one for each worker. */
static inline uint64_t jobs_queued(const struct bench *bench)
{
    const uint64_t most = 5000000;
    uint64_t count = bench->options->write_duration_ns / 8000 * jobs_batch(bench);

    return bench->options->has_producers ? 0
                                         : (count < most ? count : most) + (uint64_t)bench->threads * jobs_batch(bench);
}

/* Does a job or a batch, or adds a job. It adds their size to *bytes, returns an exit code, and fills load->error. */
typedef int jobs_step(struct bench_load *load, uint64_t *bytes);

/* Repeats `job` for the thread's share of the queue. A producer of a live queue repeats `add` instead. */
int jobs_work(struct bench_load *load, jobs_step *job, jobs_step *add);

/* Call this before each run of a live queue. */
void jobs_begin_live(const struct bench *bench);

/* All jobs that the queue has had in this run. */
uint64_t jobs_added(const struct bench *bench);

static inline bool jobs_is_producer(const struct bench *bench, unsigned thread)
{
    return bench->options->has_producers && thread % 2 == 1;
}

/* peer_redis.c: XREADGROUP and XACK on a stream with a consumer group. A result is an XADD in one MULTI with the XACK.
 */
struct bench_side jobs_redis_side(const struct bench *bench);

/* peer_nats.c: a durable pull consumer, with confirmed acknowledgements that are not synced. It stores no results. */
struct bench_side jobs_nats_side(void);

#endif
