/* walrus-loops LOOP [NAME=VALUE...] - runs one timed loop for `walrus bench`. */
#include <err.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <time.h>

#include "tools/bench/loops/loop.h"

/* A producer is at most this far ahead of its worker. Otherwise a fast producer would only build a backlog. */
constexpr unsigned JOBS_AHEAD = 2;

static const struct loop *const loops[] = {
    &library_append, &library_read, &library_open, &library_topics, &library_groups, &file_append,    &mount_jobs,
    &walrus_put,     &redis_append, &redis_jobs,   &nats_append,    &nats_jobs,      &rocksdb_append,
};

/* A worker and, in a live queue, its producer. */
struct pair {
    struct thread worker;
    struct thread producer;
    pthread_t worker_id;
    pthread_t producer_id;
    sem_t room;             /* for further jobs */
    _Atomic uint64_t quota; /* the jobs that the worker has done, once it has ended */
    uint64_t begin_ns;
    uint64_t end_ns;
    char own_cache_line[64];
};

static const struct loop *loop;
static pthread_barrier_t start;
static sem_t ended; /* posted by each worker */
static atomic_bool is_time_over;

/* Each thread does at least one step, so that the shortest run has a rate. */
static bool has_more(const struct thread *thread)
{
    const struct plan *plan = thread->plan;
    const bool has_share_left = plan->entries == 0 || thread->done + plan->batch <= plan->entries / plan->threads;

    return has_share_left && !atomic_load_explicit(&is_time_over, memory_order_relaxed);
}

static void *work(void *argument)
{
    struct pair *pair = argument;
    struct thread *thread = &pair->worker;

    (void)pthread_barrier_wait(&start);
    pair->begin_ns = now_ns();
    do {
        thread->done += loop->step(thread);
        if (thread->plan->is_live)
            (void)sem_post(&pair->room);
    } while (has_more(thread));
    if (loop->last_step != nullptr)
        loop->last_step(thread);
    pair->end_ns = now_ns();
    pair->quota = thread->done;
    (void)sem_post(&pair->room);
    (void)sem_post(&ended);
    return nullptr;
}

/* Workers take each other's jobs. So a producer replaces all that its worker took, or another would wait forever. */
static void *produce(void *argument)
{
    struct pair *pair = argument;

    (void)pthread_barrier_wait(&start);
    while (pair->producer.done < pair->quota) {
        if (sem_wait(&pair->room) == 0) {
            loop->add(&pair->producer);
            pair->producer.done++;
        }
    }
    return nullptr;
}

static void launch(struct pair *pair, struct thread *thread, pthread_t *id, void *(*run)(void *))
{
    if (loop->enter != nullptr)
        loop->enter(thread);
    if (pthread_create(id, nullptr, run, pair) != 0)
        errx(EX_OSERR, "cannot start a thread");
}

static void collect(struct thread *thread, pthread_t id)
{
    (void)pthread_join(id, nullptr);
    if (loop->leave != nullptr)
        loop->leave(thread);
}

static void launch_pair(const struct plan *plan, struct pair *pair, unsigned index)
{
    pair->worker =
        (struct thread){.plan = plan, .index = index, .topic = (unsigned)(index % plan->topics), .seed = index};
    pair->quota = UINT64_MAX;
    (void)sem_init(&pair->room, 0, JOBS_AHEAD);
    if (plan->is_live) {
        pair->producer = pair->worker;
        pair->producer.is_producer = true;
        launch(pair, &pair->producer, &pair->producer_id, produce);
    }
    launch(pair, &pair->worker, &pair->worker_id, work);
}

/* Returns when the time is over, or when all workers have ended. */
static void keep_time(const struct plan *plan)
{
    const uint64_t end_ns = now_ns() + plan->duration_ms * 1'000'000;
    const struct timespec end = {.tv_sec = (time_t)(end_ns / 1'000'000'000), .tv_nsec = (long)(end_ns % 1'000'000'000)};
    uint64_t ended_count = 0;

    while (ended_count < plan->threads && now_ns() < end_ns)
        ended_count += sem_clockwait(&ended, CLOCK_MONOTONIC, &end) == 0;
    is_time_over = true;
}

static void run(const struct plan *plan)
{
    struct pair *pairs = allocate(plan->threads * sizeof(*pairs));
    uint64_t begin_ns = UINT64_MAX;
    uint64_t end_ns = 0;
    uint64_t done = 0;
    uint64_t added = 0;

    (void)pthread_barrier_init(&start, nullptr, (unsigned)plan->threads * (plan->is_live ? 2 : 1) + 1);
    (void)sem_init(&ended, 0, 0);
    for (unsigned i = 0; i < plan->threads; i++)
        launch_pair(plan, &pairs[i], i);
    (void)pthread_barrier_wait(&start);
    if (plan->duration_ms != 0)
        keep_time(plan);
    for (struct pair *pair = pairs; pair < pairs + plan->threads; pair++) {
        collect(&pair->worker, pair->worker_id);
        if (plan->is_live)
            collect(&pair->producer, pair->producer_id);
        begin_ns = pair->begin_ns < begin_ns ? pair->begin_ns : begin_ns;
        end_ns = pair->end_ns > end_ns ? pair->end_ns : end_ns;
        done += pair->worker.done;
        added += pair->producer.done;
    }
    free(pairs);
    if (loop->end != nullptr)
        loop->end(plan, done);
    report(done, end_ns - begin_ns, added);
}

int main(int argc, char **argv)
{
    const struct plan plan = plan_read(argc, argv);

    for (size_t i = 0; argc > 1 && i < sizeof(loops) / sizeof(loops[0]); i++) {
        if (strcmp(loops[i]->name, argv[1]) == 0)
            loop = loops[i];
    }
    if (loop == nullptr || (plan.is_live && loop->add == nullptr) || (plan.entries == 0 && plan.duration_ms == 0))
        errx(EX_USAGE, "this program is for `walrus bench`, which names a loop and limits its entries or its time");
    if (loop->begin != nullptr)
        loop->begin(&plan);
    run(&plan);
    if (plan.is_killed)
        _Exit(0);
    return 0;
}
