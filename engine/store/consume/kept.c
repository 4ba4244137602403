#include "store/consume/kept.h"

#include <inttypes.h>
#include <utlist.h>

#include "base/bytes.h"
#include "base/error.h"
#include "store/consume/checkpoint.h"
#include "store/consume/cursor_states.h"
#include "store/consume/queue_state.h"
#include "store/state/log_state.h"
#include "store/topic/retention_notes.h"
#include "store/topic/topic.h"

/* Few keep something at a time: programs whose output may fail, each for a moment. */
static void note_lowest_locked(struct group_cursor *cursor)
{
    const struct walrus_cursor *keeper;
    uint64_t lowest = NOTHING_KEPT;
    DL_FOREACH2(cursor->keepers, keeper, kept_next)
    lowest = min_u64(lowest, keeper->kept_first);
    atomic_store(&cursor->kept_from, lowest);
}

void kept_begin_locked(struct walrus_cursor *handle, uint64_t first, uint64_t end)
{
    struct group_cursor *cursor = handle->shared;
    bool lets_go = handle->kept_end != 0 && first > handle->kept_first;
    if (handle->kept_end == 0)
        DL_APPEND2(cursor->keepers, handle, kept_prev, kept_next);
    handle->kept_first = first;
    handle->kept_end = end;
    /* Retention goes by where the cursor is durable, which is not behind `first` yet: nothing is held back that was
     * free to go. */
    note_lowest_locked(cursor);
    if (lets_go)
        retention_note_progress(cursor->topic);
}

void kept_end_locked(struct walrus_cursor *handle)
{
    struct group_cursor *cursor = handle->shared;
    if (handle->kept_end == 0)
        return;
    DL_DELETE2(cursor->keepers, handle, kept_prev, kept_next);
    handle->kept_end = 0;
    note_lowest_locked(cursor);
    retention_note_progress(cursor->topic);
}

/*
 * The read has forgotten whether its entries were rescheduled, but they were due, so their headers must not count again.
 * A replica cannot go by has_rescheduled, because a snapshot does not keep it.
 */
static bool stays_due_locked(struct group_cursor *cursor, uint64_t first, uint64_t end)
{
    struct outstanding *set = &cursor->claims.outstanding;
    const struct walrus_log *log = cursor->topic->log;
    if (log->is_replica ? !log_steers_jobs(log) : !set->has_rescheduled)
        return true;
    if (!outstanding_cut(set, first, end))
        return false;
    outstanding_set_rescheduled(set, first, end, true);
    return true;
}

enum walrus_code kept_take_locked(struct walrus_cursor *handle, uint64_t first, uint64_t count,
                                  struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    const struct outstanding_range *next = outstanding_from(&cursor->claims.outstanding, first);
    if (first < handle->kept_first || first >= handle->kept_end || count > handle->kept_end - first ||
        first + count > cursor->claims.position.sequence || (next && next->first < first + count))
        return error_set(error, WALRUS_E_RANGE, 0,
                         "cannot give back entries %" PRIu64 " to %" PRIu64
                         " of '%s': this consumer does not hold them",
                         first, first + count - 1, cursor->topic->name);
    struct outstanding_span span = {first, first + count, OFFSET_UNKNOWN, OFFSET_UNKNOWN};
    struct claim_terms claim = {.holder = &handle->holder, .lease_end_ns = NO_LEASE};
    MUST(cursor_allows_locked(cursor, EVENT_UNREAD, span.first, span.end, ENTRY_HELD));
    if (!outstanding_add(&cursor->claims.outstanding, &span, &claim) || !stays_due_locked(cursor, first, span.end))
        return group_cursor_no_memory(cursor->topic, error);
    cursor->checkpoint.due_place = (struct cursor_place){0}; /* it may lie beyond these entries */
    /* Records may say that these entries are finished. Or only the slot says so of later ones, such as cancelled jobs. */
    if (cursor->checkpoint.stream || span.end < cursor->claims.position.sequence)
        return queue_state_rewrite_locked(cursor, error);
    struct cursor_place low = group_cursor_low_locked(cursor);
    bool is_past = low.sequence < atomic_load(&cursor->durable_sequence) || cursor->reservation.is_stored;
    return is_past ? checkpoint_locked(cursor, low, error) : WALRUS_OK;
}
