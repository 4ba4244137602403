#include "fs/process/workers.h"

#include <errno.h>

#include "service/base/clock.h"

#define RELIEF_THREADS_MAX 4096
#define WATCH_MS 100

static _Thread_local struct workers *own_pool;
static _Thread_local bool is_offered;
static _Thread_local struct work *follower; /* runs after this thread's work */

/* A thread inherits where its maker may run, and its maker may be pinned to one CPU: not so a worker. */
static void run_anywhere(const struct workers *workers)
{
    pthread_setname_np(pthread_self(), "walrus-worker");
    (void)pthread_setaffinity_np(pthread_self(), sizeof workers->cpus, &workers->cpus);
}

static void leave_locked(struct workers *workers)
{
    unsigned place = 0;
    while (!pthread_equal(workers->threads[place], pthread_self())) {
        place++;
    }
    workers->left[workers->left_count++] = workers->threads[place];
    workers->threads[place] = workers->threads[--workers->thread_count];
    if (--workers->surplus_count == 0) {
        pthread_cond_signal(&workers->shrunk);
    }
}

static void run_first_locked(struct workers *workers)
{
    struct work *work = workers->first;
    workers->first = work->next;
    if (workers->first == NULL) {
        workers->last = NULL;
    }
    workers->queued_count--;
    workers->begun_count++;
    pthread_mutex_unlock(&workers->mutex);
    while (work != nullptr) {
        work->run(work);
        work = follower;
        follower = nullptr;
        is_offered = false;
    }
    pthread_mutex_lock(&workers->mutex);
}

static void *relief_main(void *argument)
{
    struct workers *workers = argument;
    own_pool = workers;
    pthread_mutex_lock(&workers->mutex);
    while (workers->first != NULL) {
        run_first_locked(workers);
    }
    workers->relief_count--;
    pthread_cond_broadcast(&workers->relieved);
    pthread_mutex_unlock(&workers->mutex);
    return NULL;
}

static bool add_relief_locked(struct workers *workers, void *(*run)(void *argument))
{
    pthread_t thread;
    if (workers->relief_count >= RELIEF_THREADS_MAX || pthread_create(&thread, NULL, run, workers) != 0) {
        return false;
    }
    pthread_detach(thread);
    workers->relief_count++;
    return true;
}

static void *watch_main(void *argument)
{
    struct workers *workers = argument;
    run_anywhere(workers);
    pthread_mutex_lock(&workers->mutex);
    while (workers->first != NULL) {
        unsigned queued = workers->queued_count;
        unsigned begun_before = workers->begun_count;
        pthread_mutex_unlock(&workers->mutex);
        sleep_ms(WATCH_MS);
        pthread_mutex_lock(&workers->mutex);
        for (unsigned served = workers->begun_count - begun_before; served < queued; served++) {
            (void)add_relief_locked(workers, relief_main);
        }
    }
    workers->is_watched = false;
    workers->relief_count--;
    pthread_cond_broadcast(&workers->relieved);
    pthread_mutex_unlock(&workers->mutex);
    return NULL;
}

bool workers_relieve(void)
{
    struct workers *workers = own_pool;
    if (workers == NULL) {
        return false;
    }
    pthread_mutex_lock(&workers->mutex);
    if (workers->queued_count > workers->idle_count) {
        (void)add_relief_locked(workers, relief_main);
    }
    pthread_mutex_unlock(&workers->mutex);
    return true;
}

static void *worker_main(void *argument)
{
    struct workers *workers = argument;
    own_pool = workers;
    run_anywhere(workers);
    pthread_mutex_lock(&workers->mutex);
    for (;;) {
        while (workers->first == NULL && !workers->stopping && workers->surplus_count == 0) {
            workers->idle_count++;
            pthread_cond_wait(&workers->wanted, &workers->mutex);
            workers->idle_count--;
        }
        if (workers->first == NULL) {
            if (workers->surplus_count > 0) {
                leave_locked(workers);
            }
            break;
        }
        run_first_locked(workers);
    }
    pthread_mutex_unlock(&workers->mutex);
    return NULL;
}

static int add_thread_locked(struct workers *workers)
{
    int status = pthread_create(&workers->threads[workers->thread_count], NULL, worker_main, workers);
    if (status == 0) {
        workers->thread_count++;
    }
    return status;
}

int workers_start(struct workers *workers, unsigned thread_limit)
{
    *workers = (struct workers){.thread_limit = thread_limit};
    if (sched_getaffinity(0, sizeof workers->cpus, &workers->cpus) != 0) {
        return errno;
    }
    pthread_mutex_init(&workers->mutex, NULL);
    pthread_cond_init(&workers->wanted, NULL);
    pthread_cond_init(&workers->shrunk, NULL);
    pthread_cond_init(&workers->relieved, NULL);
    pthread_mutex_lock(&workers->mutex);
    int status = add_thread_locked(workers);
    pthread_mutex_unlock(&workers->mutex);
    return status;
}

void workers_submit(struct workers *workers, struct work *work)
{
    work->next = NULL;
    pthread_mutex_lock(&workers->mutex);
    if (workers->last != NULL) {
        workers->last->next = work;
    } else {
        workers->first = work;
    }
    workers->last = work;
    workers->queued_count++;
    if (workers->surplus_count > 0) {
        /* Who was to leave may take this, and workers_shrink() would wait until it is done. */
        workers->surplus_count = 0;
        pthread_cond_signal(&workers->shrunk);
    }
    if (workers->queued_count > workers->idle_count && workers->thread_count < workers->thread_limit) {
        /* Without a further thread the work waits for one of those that are there. */
        (void)add_thread_locked(workers);
    }
    if (workers->is_elastic && !workers->is_watched && workers->queued_count > workers->idle_count &&
        workers->thread_count == workers->thread_limit) {
        workers->is_watched = add_relief_locked(workers, watch_main);
    }
    pthread_mutex_unlock(&workers->mutex);
    pthread_cond_signal(&workers->wanted); /* under the mutex, the worker would wake only to wait for that */
}

void workers_offer_thread(void)
{
    is_offered = own_pool != nullptr;
}

void workers_submit_or_follow(struct workers *workers, struct work *work)
{
    if (is_offered && follower == nullptr) {
        follower = work;
    } else {
        workers_submit(workers, work);
    }
}

void workers_shrink(struct workers *workers)
{
    pthread_mutex_lock(&workers->mutex);
    if (workers->first == NULL) {
        /* One stays, for when no thread can be made. */
        workers->surplus_count = workers->idle_count - (workers->idle_count == workers->thread_count ? 1 : 0);
    }
    if (workers->surplus_count > 0) {
        pthread_cond_broadcast(&workers->wanted);
    }
    while (workers->surplus_count > 0) {
        pthread_cond_wait(&workers->shrunk, &workers->mutex);
    }
    unsigned left_count = workers->left_count;
    workers->left_count = 0;
    pthread_mutex_unlock(&workers->mutex);
    for (unsigned i = 0; i < left_count; i++) {
        pthread_join(workers->left[i], NULL);
    }
}

void workers_stop(struct workers *workers)
{
    pthread_mutex_lock(&workers->mutex);
    workers->stopping = true;
    pthread_cond_broadcast(&workers->wanted);
    unsigned thread_count = workers->thread_count;
    pthread_mutex_unlock(&workers->mutex);
    for (unsigned i = 0; i < thread_count; i++) {
        pthread_join(workers->threads[i], NULL);
    }
    pthread_mutex_lock(&workers->mutex);
    while (workers->relief_count > 0) {
        pthread_cond_wait(&workers->relieved, &workers->mutex);
    }
    pthread_mutex_unlock(&workers->mutex);
    pthread_cond_destroy(&workers->relieved);
    pthread_cond_destroy(&workers->shrunk);
    pthread_cond_destroy(&workers->wanted);
    pthread_mutex_destroy(&workers->mutex);
}
