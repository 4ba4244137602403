#include "store/state/flusher.h"

#include "base/clock.h"

#define INTERVAL_WITHOUT_POLICY_MS 200u

/* Until the interval has passed since then, also when it becomes shorter meanwhile. */
static void wait_locked(struct flusher *flusher, uint64_t since_ns)
{
    for (;;) {
        uint64_t next_ns = since_ns + flusher->interval_ms * UINT64_C(1000000);
        if (flusher->worker.ending || clock_monotonic_ns() >= next_ns)
            return;
        worker_thread_sleep_locked(&flusher->worker, next_ns);
    }
}

static void flush(struct flusher *flusher)
{
    /* Names first: an entry that survives a crash should find its topic. A failure is met by the topic's next append.
     */
    struct walrus_error error;
    (void)catalog_wait(flusher->catalog, atomic_load(&flusher->catalog->sync.written), &error);
    (void)segment_set_sync(flusher->segments, &error);
}

static void *run(void *argument)
{
    struct flusher *flusher = argument;
    struct worker_thread *worker = &flusher->worker;
    /* No later than the first write that is to be synced, but for what it takes to wake up. */
    uint64_t since_ns = clock_monotonic_ns();
    pthread_mutex_lock(&worker->lock);
    while (!worker->ending) {
        if (!atomic_load(&flusher->due)) {
            worker_thread_sleep_locked(worker, UINT64_MAX);
            since_ns = clock_monotonic_ns();
            continue;
        }
        wait_locked(flusher, since_ns);
        since_ns = clock_monotonic_ns();
        if (worker->ending)
            break;
        atomic_store(&flusher->due, false);
        pthread_mutex_unlock(&worker->lock);
        flush(flusher);
        pthread_mutex_lock(&worker->lock);
    }
    pthread_mutex_unlock(&worker->lock);
    return NULL;
}

void flusher_wake(struct flusher *flusher)
{
    pthread_mutex_lock(&flusher->worker.lock);
    bool ready = worker_thread_ready_locked(&flusher->worker, run, flusher);
    if (ready && !atomic_exchange(&flusher->due, true))
        pthread_cond_signal(&flusher->worker.wake);
    pthread_mutex_unlock(&flusher->worker.lock);
    if (!ready)
        flush(flusher);
}

void flusher_note_interval(struct flusher *flusher, uint32_t interval_ms)
{
    if (!flusher->open) {
        /* Recovery: nobody else is there yet. */
        if (flusher->interval_ms == 0 || interval_ms < flusher->interval_ms)
            flusher->interval_ms = interval_ms;
        return;
    }
    pthread_mutex_lock(&flusher->worker.lock);
    if (interval_ms < flusher->interval_ms) {
        flusher->interval_ms = interval_ms;
        pthread_cond_signal(&flusher->worker.wake);
    }
    pthread_mutex_unlock(&flusher->worker.lock);
}

void flusher_start(struct flusher *flusher, struct catalog *catalog, struct segment_set *segments,
                   struct walrus_sync_policy sync)
{
    flusher->catalog = catalog;
    flusher->segments = segments;
    atomic_init(&flusher->due, false);
    if (sync.mode == WALRUS_SYNC_EVERY)
        flusher_note_interval(flusher, sync.interval_ms);
    else if (flusher->interval_ms == 0)
        flusher->interval_ms = INTERVAL_WITHOUT_POLICY_MS;
    worker_thread_init(&flusher->worker, "walrus-flusher");
    flusher->open = true;
}

void flusher_stop(struct flusher *flusher)
{
    worker_thread_end(&flusher->worker);
    worker_thread_fini(&flusher->worker);
    flusher->open = false;
}
