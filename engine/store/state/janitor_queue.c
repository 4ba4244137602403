#include "store/state/janitor_queue.h"

#include <utlist.h>

#include "base/clock.h"

void janitor_add_block_locked(struct janitor *janitor, struct block *block)
{
    block->next_gone = NULL;
    *janitor->blocks_end = block;
    janitor->blocks_end = &block->next_gone;
}

void janitor_queue_locked(struct janitor *janitor, struct walrus_topic *topic)
{
    topic->janitor.known = true;
    if (topic->janitor.queued)
        return;
    topic->janitor.queued = true;
    DL_APPEND2(janitor->topics, topic, janitor.prev, janitor.next);
}

void janitor_drop_date_locked(struct janitor *janitor, struct walrus_topic *topic)
{
    if (topic->janitor.date == 0)
        return;
    struct janitor_date *place = &janitor->dates[topic->janitor.date - 1];
    *place = janitor->dates[--janitor->date_count];
    place->topic->janitor.date = topic->janitor.date;
    topic->janitor.date = 0;
}

void janitor_wake_locked(struct janitor *janitor)
{
    if (janitor->started && janitor->run && worker_thread_ready_locked(&janitor->worker, janitor->run, janitor))
        pthread_cond_signal(&janitor->worker.wake);
}

void janitor_take_block(struct janitor *janitor, struct block *block)
{
    pthread_mutex_lock(&janitor->worker.lock);
    janitor_add_block_locked(janitor, block);
    janitor_wake_locked(janitor);
    pthread_mutex_unlock(&janitor->worker.lock);
    if (!janitor->run)
        (void)janitor->clear_now(janitor);
}

void janitor_note_files(struct janitor *janitor)
{
    pthread_mutex_lock(&janitor->worker.lock);
    janitor->files_due = true;
    janitor_wake_locked(janitor);
    pthread_mutex_unlock(&janitor->worker.lock);
}

/* A date that is set already is earlier, so a busy log wakes the thread only once in `idle_ns`. */
void janitor_note_reserved(struct janitor *janitor, uint64_t idle_ns)
{
    pthread_mutex_lock(&janitor->worker.lock);
    if (janitor->idle_at_ns == UINT64_MAX) {
        janitor->idle_at_ns = clock_monotonic_ns() + idle_ns;
        janitor_wake_locked(janitor);
    }
    pthread_mutex_unlock(&janitor->worker.lock);
}

void janitor_note_all(struct janitor *janitor)
{
    pthread_mutex_lock(&janitor->worker.lock);
    janitor->all_due = true;
    janitor_wake_locked(janitor);
    pthread_mutex_unlock(&janitor->worker.lock);
}

void janitor_note_budgets(struct janitor *janitor)
{
    pthread_mutex_lock(&janitor->worker.lock);
    janitor->budgets_at_ns = 0;
    janitor_wake_locked(janitor);
    pthread_mutex_unlock(&janitor->worker.lock);
}

void janitor_note_overdue(struct janitor *janitor, uint64_t from_ns)
{
    pthread_mutex_lock(&janitor->worker.lock);
    if (from_ns < janitor->timer_at_ns) {
        janitor->timer_at_ns = from_ns;
        janitor_wake_locked(janitor);
    }
    pthread_mutex_unlock(&janitor->worker.lock);
}

void janitor_note_unsaved(struct janitor *janitor, uint64_t wait_ns, uint64_t ballast_bytes)
{
    pthread_mutex_lock(&janitor->worker.lock);
    janitor->unsaved_ballast_bytes = ballast_bytes;
    if (janitor->unsaved_at_ns == UINT64_MAX) {
        janitor->unsaved_at_ns = clock_monotonic_ns() + wait_ns;
        janitor_wake_locked(janitor);
    }
    pthread_mutex_unlock(&janitor->worker.lock);
}

void janitor_note_topic(struct janitor *janitor, struct walrus_topic *topic)
{
    pthread_mutex_lock(&janitor->worker.lock);
    janitor_queue_locked(janitor, topic);
    janitor_wake_locked(janitor);
    pthread_mutex_unlock(&janitor->worker.lock);
}

void janitor_forget_topic(struct janitor *janitor, struct walrus_topic *topic)
{
    if (!topic->janitor.known)
        return;
    pthread_mutex_lock(&janitor->worker.lock);
    if (topic->janitor.queued)
        DL_DELETE2(janitor->topics, topic, janitor.prev, janitor.next);
    janitor_drop_date_locked(janitor, topic);
    pthread_mutex_unlock(&janitor->worker.lock);
}
