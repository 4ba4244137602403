#include "store/consume/unsaved_retry.h"

#include "store/consume/cursor_list.h"
#include "store/consume/queue_state.h"
#include "store/consume/unsaved.h"
#include "store/state/log_state.h"

/* A write that fails although there is some space may have compacted the queue file, so it is repeated less often. */
#define AFTER_FAILURE_NS (10 * UNSAVED_LOOK_NS)

static bool awaits_space(const struct group_cursor *cursor)
{
    return atomic_load(&cursor->queue.awaits_space);
}

/* False: something is to be tried again. */
static bool store_all(struct walrus_log *log)
{
    struct cursor_list list;
    if (!cursor_list_fill(log, awaits_space, &list))
        return false;
    bool has_all = true;
    for (size_t i = 0; i < list.count; i++) {
        struct group_cursor *cursor = list.items[i];
        pthread_mutex_lock(&cursor->lock);
        /* Cleared first, because saving can give up the lock to a call that finds no space again. */
        atomic_store(&cursor->queue.awaits_space, false);
        if (queue_state_save_again_locked(cursor, NULL) != WALRUS_OK) {
            atomic_store(&cursor->queue.awaits_space, true);
            has_all = false;
        }
        group_cursor_unlock(cursor);
    }
    cursor_list_free(&list);
    return notes_sync(&log->notes, NULL) == WALRUS_OK && has_all;
}

/* The date is dropped first, so that a call which finds no space meanwhile sets a new one. */
void unsaved_store_if_due(struct walrus_log *log, uint64_t now_ns)
{
    struct janitor *janitor = &log->janitor;
    struct ballast *ballast = &log->room.ballast;
    pthread_mutex_lock(&janitor->worker.lock);
    const bool is_due = janitor->unsaved_at_ns <= now_ns && !janitor->paused;
    const uint64_t ballast_bytes = janitor->unsaved_ballast_bytes;
    if (is_due)
        janitor->unsaved_at_ns = UINT64_MAX;
    pthread_mutex_unlock(&janitor->worker.lock);
    /* After a failed sync, no later write can become durable. */
    if (!is_due || atomic_load(&log->syncs.any_failed))
        return;
    if (!ballast_finds_space(ballast, ballast_bytes))
        janitor_note_unsaved(janitor, UNSAVED_LOOK_NS, ballast_bytes);
    else if (!store_all(log))
        janitor_note_unsaved(janitor, AFTER_FAILURE_NS, atomic_load(&ballast->held_bytes));
}
