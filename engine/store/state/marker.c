#include "store/state/marker.h"

#include "base/error.h"
#include "io/lock_file.h"

void marker_init(struct marker *marker, struct walrus_log *log, void (*write_mark)(struct walrus_log *log),
                 uint64_t threshold_bytes, bool no_threads)
{
    *marker = (struct marker){
        .log = log, .write_mark = write_mark, .threshold_bytes = threshold_bytes, .by_callers = no_threads};
    worker_thread_init(&marker->worker, "walrus-marker");
    wait_word_init(&marker->caught_up);
}

void marker_work(struct marker *marker)
{
    /* First: blocks that are made from here on may miss the mark and count for the next. */
    atomic_store(&marker->new_bytes, 0);
    if (!atomic_exchange(&marker->due, false))
        return;
    atomic_store(&marker->writing, !marker->by_callers);
    marker->write_mark(marker->log);
    atomic_store(&marker->writing, false);
    wait_word_wake_all(&marker->caught_up);
}

static bool is_far_behind(struct marker *marker)
{
    return atomic_load(&marker->writing) &&
           atomic_load(&marker->new_bytes) / MARKER_BEHIND_MAX >= marker->threshold_bytes;
}

enum walrus_code marker_await(struct marker *marker, unsigned flags, struct walrus_error *error)
{
    for (;;) {
        uint32_t round = wait_word_read(&marker->caught_up);
        if (!is_far_behind(marker) || marker->births != lock_file_births) /* a forked child has no thread */
            return WALRUS_OK;
        if (flags & WALRUS_NONBLOCK)
            return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "an append would wait for the disk to catch up");
        wait_word_sleep(&marker->caught_up, round);
    }
}

static void *run(void *argument)
{
    struct marker *marker = argument;
    struct worker_thread *worker = &marker->worker;
    pthread_mutex_lock(&worker->lock);
    while (!worker->ending) {
        if (!atomic_load(&marker->due)) {
            worker_thread_sleep_locked(worker, UINT64_MAX);
            continue;
        }
        pthread_mutex_unlock(&worker->lock);
        marker_work(marker);
        pthread_mutex_lock(&worker->lock);
    }
    pthread_mutex_unlock(&worker->lock);
    return NULL;
}

/* Without a thread the next block asks again. */
static void wake_locked(struct marker *marker)
{
    if (!marker->started || marker->by_callers)
        return;
    if (worker_thread_ready_locked(&marker->worker, run, marker))
        pthread_cond_signal(&marker->worker.wake);
    else
        atomic_store(&marker->due, false);
}

void marker_start(struct marker *marker)
{
    pthread_mutex_lock(&marker->worker.lock);
    marker->births = lock_file_births;
    marker->started = true;
    if (atomic_load(&marker->due))
        wake_locked(marker);
    pthread_mutex_unlock(&marker->worker.lock);
}

void marker_stop(struct marker *marker)
{
    worker_thread_end(&marker->worker);
}

void marker_fini(struct marker *marker)
{
    worker_thread_fini(&marker->worker);
}

void marker_note_growth(struct marker *marker, uint64_t bytes)
{
    uint64_t before = atomic_fetch_add(&marker->new_bytes, bytes);
    if (marker->threshold_bytes == 0 || before + bytes < marker->threshold_bytes || atomic_exchange(&marker->due, true))
        return;
    pthread_mutex_lock(&marker->worker.lock);
    wake_locked(marker);
    pthread_mutex_unlock(&marker->worker.lock);
}
