#include "tools/bench/compare/jobs.h"

#include <semaphore.h>
#include <stdlib.h>

#include "service/base/clock.h"

/* A producer is at most this far ahead of its worker. Otherwise a fast producer would only build a backlog. */
#define JOBS_AHEAD 2U

/* A worker of a live queue and its producer. */
static struct pair {
    sem_t room;             /* for further jobs */
    _Atomic uint64_t quota; /* the jobs that the worker has done, once it has ended */
    uint64_t added;
} pairs[BENCH_THREADS_MAX / 2];

void jobs_begin_live(const struct bench *bench)
{
    for (unsigned i = 0; i < bench->threads / 2; i++) {
        pairs[i] = (struct pair){.quota = UINT64_MAX};
        sem_init(&pairs[i].room, 0, JOBS_AHEAD);
    }
}

uint64_t jobs_added(const struct bench *bench)
{
    uint64_t count = jobs_queued(bench);

    for (unsigned i = 0; bench->options->has_producers && i < bench->threads / 2; i++)
        count += pairs[i].added;
    return count;
}

/* Workers take each other's jobs, so a producer must replace all that its worker took, or another would wait forever.
 */
static int produce(struct bench_load *load, struct pair *pair, jobs_step *add)
{
    uint64_t bytes = 0;
    int status = CLI_OK;

    while (status == CLI_OK && pair->added < pair->quota) {
        if (sem_wait(&pair->room) == 0 && (status = add(load, &bytes)) == CLI_OK)
            pair->added++;
    }
    if (status != CLI_OK) /* the workers would wait for its jobs */
        exit(cli_fail(load->bench->cli, &load->error, NULL));
    return CLI_OK;
}

int jobs_work(struct bench_load *load, jobs_step *job, jobs_step *add)
{
    struct pair *pair = load->bench->options->has_producers ? &pairs[load->index / 2] : NULL;
    uint64_t share = pair != NULL ? UINT64_MAX : jobs_queued(load->bench) / load->bench->threads;
    uint64_t bytes = 0;
    uint64_t done = 0;
    const unsigned batch = jobs_batch(load->bench);
    int status = CLI_OK;

    if (pair != NULL && jobs_is_producer(load->bench, load->index))
        return produce(load, pair, add);
    while (done + batch <= share && !bench_stopped_with_result(load)) {
        uint64_t begin_ns = monotonic_ns();

        status = job(load, &bytes);
        if (status != CLI_OK)
            break;
        histogram_add(&load->latency, monotonic_ns() - begin_ns);
        done = batch > 1 ? bytes / JOB_BYTES : done + 1; /* a batch may be short */
        bench_count(load, done, bytes);
        if (pair != NULL)
            sem_post(&pair->room);
    }
    if (pair != NULL) {
        pair->quota = done;
        sem_post(&pair->room);
    }
    return status;
}
