#include "store/consume/overdue.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/state/log_state.h"

bool overdue_set_target_locked(struct group_cursor *cursor, const char *dead_letter)
{
    if (cursor->queue.letter_target && strcmp(cursor->queue.letter_target, dead_letter) == 0)
        return true;
    char *copy = strdup(dead_letter);
    if (!copy)
        return false;
    free(cursor->queue.letter_target);
    cursor->queue.letter_target = copy;
    return true;
}

bool overdue_is_noted(const struct group_cursor *cursor)
{
    return atomic_load(&cursor->queue.has_overdue);
}

/* One replica may have a note that another lacks, so this must end no lease. */
bool overdue_find(struct group_cursor *cursor, char dead_letter[WALRUS_NAME_MAX + 1])
{
    pthread_mutex_lock(&cursor->lock);
    group_cursor_settle_locked(cursor);
    bool is_found = outstanding_first_overdue(&cursor->claims.outstanding) != NULL;
    if (is_found)
        (void)snprintf(dead_letter, WALRUS_NAME_MAX + 1, "%s", cursor->queue.letter_target);
    else
        atomic_store(&cursor->queue.has_overdue, false);
    group_cursor_unlock(cursor);
    return is_found;
}

void overdue_give_up(struct group_cursor *cursor)
{
    struct outstanding *set = &cursor->claims.outstanding;
    const struct outstanding_range *range = NULL;
    pthread_mutex_lock(&cursor->lock);
    while ((range = outstanding_first_overdue(set)))
        outstanding_pass(set, range->first, range->end, &CLAIM_NONE);
    group_cursor_unlock(cursor);
}

bool overdue_run_timer(struct walrus_log *log)
{
    struct janitor *janitor = &log->janitor;
    struct log_timer *timer = &log->timer;
    pthread_mutex_lock(&janitor->worker.lock);
    bool is_due = janitor->has_overdue && !janitor->paused;
    janitor->has_overdue &= !is_due;
    pthread_mutex_unlock(&janitor->worker.lock);
    if (!is_due)
        return true;
    enum walrus_code code = WALRUS_OK;
    pthread_mutex_lock(&timer->call_lock);
    if (!timer->is_stopped)
        code = timer->expire ? timer->expire(timer->context) : timer->expire_itself(log, NULL);
    pthread_mutex_unlock(&timer->call_lock);
    return code == WALRUS_OK;
}

void overdue_stop_timer(struct walrus_log *log)
{
    pthread_mutex_lock(&log->timer.call_lock);
    log->timer.is_stopped = true;
    pthread_mutex_unlock(&log->timer.call_lock);
}
