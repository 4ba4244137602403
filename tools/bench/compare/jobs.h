/*
 * jobs.h - the workload "take one job and acknowledge it". A side fills one queue before a run. Each thread is then a
 * worker, until the time is over or the queue is empty.
 */
#ifndef WALRUS_BENCH_JOBS_H
#define WALRUS_BENCH_JOBS_H

#include "tools/bench/compare/bench.h"

#define JOB_BYTES 100U /* with the newline */

/* The jobs in the queue at the start: one for every 10 us of a run, and at least one for each worker. */
static inline uint64_t jobs_queued(const struct bench *bench)
{
    const uint64_t most = 5000000;
    uint64_t count = bench->options->write_duration_ns / 10000;

    return (count < most ? count : most) + bench->threads;
}

/* Runs `job` for the thread's share of the queue. It returns an exit code, and fills load->error. */
int jobs_work(struct bench_load *load, int (*job)(struct bench_load *load));

/* peer_redis.c: XREADGROUP and XACK on a stream with a consumer group. */
struct bench_side jobs_redis_side(void);

#endif
