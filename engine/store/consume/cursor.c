#include "store/consume/cursor.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "format/file_header.h"
#include "format/not_before.h"
#include "store/consume/activity.h"
#include "store/consume/checkpoint.h"
#include "store/consume/cursor_states.h"
#include "store/consume/cursor_table.h"
#include "store/consume/delay.h"
#include "store/consume/expiry.h"
#include "store/consume/fetch.h"
#include "store/consume/group_limits.h"
#include "store/consume/kept.h"
#include "store/consume/overdue.h"
#include "store/consume/queue_state.h"
#include "store/consume/reserve.h"
#include "store/consume/schedule.h"
#include "store/consume/successor.h"
#include "store/state/log_state.h"
#include "store/read/read.h"
#include "store/read/seek.h"

struct walrus_consistency cursor_consistency(const struct walrus_cursor *handle)
{
    struct walrus_consistency consistency;
    if (handle->has_own)
        return handle->own;
    if (!group_own_consistency(handle->shared->group, &consistency))
        consistency = handle->shared->topic->log->options.consistency;
    return consistency;
}

struct walrus_consistency cursor_ack_consistency(const struct walrus_cursor *handle)
{
    if (cursor_is_ordered(handle->shared))
        return (struct walrus_consistency){.mode = WALRUS_STRICTLY_AT_ONCE};
    return cursor_consistency(handle);
}

enum walrus_code cursor_lock(struct walrus_cursor *handle, unsigned flags, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    if (flags & WALRUS_NONBLOCK) {
        if (pthread_mutex_trylock(&cursor->lock) != 0)
            return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "another consumer is using the cursor of '%s'; try again",
                             cursor->topic->name);
    } else {
        pthread_mutex_lock(&cursor->lock);
    }
    enum walrus_code code = group_cursor_check_locked(cursor, error);
    if (code == WALRUS_OK && cursor->queue.unloaded_end != 0)
        code = group_cursor_check_loaded_locked(cursor, error);
    if (code != WALRUS_OK)
        pthread_mutex_unlock(&cursor->lock);
    return code;
}

/* ---- reading ---- */

/* One call must not hand out more than a crash may repeat. */
static void bound(struct walrus_read_limits *limits, const struct walrus_consistency *consistency, bool peek)
{
    if (limits->max_bytes == 0)
        limits->max_entries = 1;
    if (!peek && consistency->mode == WALRUS_AT_LEAST_ONCE &&
        (limits->max_entries == 0 || limits->max_entries > consistency->interval_entries))
        limits->max_entries = consistency->interval_entries;
}

/* Where a crash may leave the cursor before and after the run is handed out. */
static void step_of_run(const struct group_cursor *cursor, const struct cursor_run *run, struct checkpoint_step *step)
{
    step->before = group_cursor_low_locked(cursor);
    if (run->again)
        step->after = group_cursor_low_without_locked(cursor, run->first, run->after.sequence);
    else if (step->before.sequence < cursor->claims.position.sequence)
        step->after = step->before; /* something before the run is outstanding */
    else
        step->after = (struct cursor_place){run->after.sequence, run->after.offset};
}

/* Makes durable what earlier reads have finished, and first .. end - 1 with it. */
static enum walrus_code save_read_locked(struct group_cursor *cursor, const struct checkpoint_step *step,
                                         uint64_t first, uint64_t end, bool *again, struct walrus_error *error)
{
    const struct checkpoint_step low = {{.mode = WALRUS_STRICTLY_AT_ONCE}, false, step->before, step->before};
    if (step->nonblock)
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "reading '%s' would wait for its cursor to be saved",
                         cursor->topic->name);
    enum walrus_code code = checkpoint_step_locked(cursor, &low, again, error);
    if (code != WALRUS_OK || *again)
        return code;
    *again = !queue_state_ready_locked(cursor);
    return *again ? WALRUS_OK : queue_state_save_done_locked(cursor, first, end, error);
}

/*
 * The slot cannot pass a job that was passed over, perhaps for years. So reads beyond it go to the queue file, as
 * acknowledgements out of order do. These and the slot's lag share one interval.
 */
static enum walrus_code persist_read_locked(struct group_cursor *cursor, const struct cursor_run *run,
                                            const struct checkpoint_step *step, bool *again, struct walrus_error *error)
{
    uint64_t end = run->after.sequence;
    bool is_strict = step->consistency.mode == WALRUS_STRICTLY_AT_ONCE;
    uint64_t records_end = is_strict ? end : max_u64(end, cursor->queue.unsaved_end);
    bool passes_jobs = atomic_load(&cursor->schedule.is_used) || cursor->claims.outstanding.has_rescheduled;
    if (step->after.sequence >= records_end || !run->fetched || !passes_jobs)
        return checkpoint_step_locked(cursor, step, again, error);
    if (is_strict)
        return save_read_locked(cursor, step, run->first, end, again, error);
    checkpoint_notice_locked(cursor);
    uint64_t lag = step->before.sequence - min_u64(step->before.sequence, atomic_load(&cursor->durable_sequence));
    enum walrus_code code = WALRUS_OK;
    if (!atomic_load(&cursor->exists) || cursor->reservation.is_stored ||
        lag + cursor->queue.unsaved + (end - run->first) > step->consistency.interval_entries)
        code = save_read_locked(cursor, step, 0, 0, again, error);
    if (code == WALRUS_OK && !*again)
        queue_state_note_done_locked(cursor, run->first, end);
    return code;
}

/* For a read that finds nothing. No later step may come, because a full disk refuses new entries. */
static enum walrus_code store_last_step_locked(struct group_cursor *cursor, const struct walrus_consistency *consistency,
                                               unsigned flags, bool *again, struct walrus_error *error)
{
    if (!checkpoint_stores_each_step(cursor) || consistency->mode != WALRUS_AT_LEAST_ONCE || (flags & WALRUS_NONBLOCK))
        return WALRUS_OK;
    const struct cursor_place low = group_cursor_low_locked(cursor);
    const struct checkpoint_step step = {.consistency = *consistency, .before = low, .after = low};
    return checkpoint_step_locked(cursor, &step, again, error);
}

static enum walrus_code read_locked(struct walrus_cursor *handle, const struct walrus_read_limits *limits,
                                    const struct walrus_consistency *consistency, unsigned flags,
                                    struct walrus_entries *entries, struct cursor_run *run, bool *again,
                                    struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    *again = false;
    if (cursor->topic->log->is_replica && !(flags & WALRUS_PEEK))
        group_cursor_expire_locked(cursor);
    /* It runs while the entries are fetched. */
    if (!(flags & WALRUS_PEEK))
        checkpoint_early_locked(cursor, consistency);
    enum walrus_code code = cursor_fetch_locked(cursor, limits, entries, run, error);
    *again = code == WALRUS_OK && cursor_search_goes_on_locked(handle, run, flags, &code, error);
    if (code != WALRUS_OK || *again || (flags & WALRUS_PEEK))
        return code;
    if (entries->count == 0 && atomic_load_explicit(&cursor->exists, memory_order_relaxed)) {
        cursor->queue.last_read = (struct walrus_run){0}; /* the reader has come back for more */
        return store_last_step_locked(cursor, consistency, flags, again, error);
    }
    if (run->again && !outstanding_cut(&cursor->claims.outstanding, run->first, run->after.sequence))
        code = error_set(error, WALRUS_E_NO_MEMORY, 0, "read of '%s': out of memory", cursor->topic->name);
    /* What it kept until now, it keeps until this call has succeeded. */
    if (code == WALRUS_OK && (flags & WALRUS_KEEP) && entries->count > 0)
        kept_begin_locked(handle, handle->kept_end != 0 ? min_u64(handle->kept_first, run->first) : run->first,
                          run->after.sequence);
    if (code == WALRUS_OK) {
        struct checkpoint_step step = {.consistency = *consistency, .nonblock = (flags & WALRUS_NONBLOCK) != 0};
        step_of_run(cursor, run, &step);
        code = reserve_applies_locked(cursor, consistency, flags)
                   ? reserve_step_locked(cursor, &step, count_entries(entries), again, error)
                   : persist_read_locked(cursor, run, &step, again, error);
    }
    if (code != WALRUS_OK)
        entries_reset(entries);
    if (code != WALRUS_OK || *again)
        return code;
    if (cursor_has_limits(cursor))
        limits_charge_locked(cursor, count_entries(entries));
    cursor->queue.claims_changed = true;
    if (consistency->mode != WALRUS_STRICTLY_AT_ONCE)
        cursor->queue.last_read = (struct walrus_run){run->first, run->after.sequence};
    else if (cursor->claims.outstanding.root)
        queue_state_note_finished_locked(cursor, run->first, run->after.sequence);
    if (run->again) {
        const struct walrus_run jobs = {run->first, run->after.sequence};
        successes_note(&cursor->successes, &cursor->claims.outstanding, jobs, 1);
        cursor_remove_locked(cursor, EVENT_READ, jobs.first, jobs.end);
    } else {
        cursor_advance_locked(cursor, &run->after);
    }
    return WALRUS_OK;
}

static bool fits(const struct walrus_read_limits *limits, size_t length, uint32_t delimiter_bytes)
{
    return limits->max_bytes == 0 || length + (limits->count_delimiters ? delimiter_bytes : 0) <= limits->max_bytes;
}

/* Whether an at-least-once read up to `end` needs no checkpoint, and need not ask for one. */
static bool may_lag(const struct group_cursor *cursor, const struct walrus_consistency *consistency, uint64_t end)
{
    uint64_t lag = end - atomic_load_explicit(&cursor->durable_sequence, memory_order_relaxed);
    bool under_way = atomic_load_explicit(&cursor->checkpoint.ahead_state, memory_order_relaxed) == AHEAD_UNDER_WAY;
    return consistency->mode == WALRUS_AT_LEAST_ONCE && !cursor->reservation.is_stored &&
           !checkpoint_stores_each_step(cursor) &&
           lag <= (under_way ? consistency->interval_entries : consistency->interval_entries / 2);
}

/* Copies the plain jobs at the start of the read-ahead that the limits allow. False without memory. */
static bool copy_ahead(const struct group_cursor *cursor, const struct walrus_read_limits *limits,
                       struct walrus_entries *entries)
{
    const struct walrus_entry *next = &cursor->ahead.items[cursor->ahead_next];
    const struct walrus_entry *const end = &cursor->ahead.items[cursor->ahead.count];
    entries_reset(entries);
    do {
        if (!entries_add_copy(entries, next++))
            return false;
    } while (next < end && read_limits_allow(limits, cursor->topic->delimiter_bytes, entries, next->length) &&
             entry_is_plain_job(next));
    entries_settle(entries);
    return true;
}

/*
 * The common case of small reads, for their speed: the entries are in memory, nothing is outstanding, and nothing needs
 * to be made durable or asked for. Does what read_locked() would do. False, with nothing done: it is another case.
 */
static bool read_at_hand(struct group_cursor *cursor, const struct walrus_read_limits *limits,
                         const struct walrus_consistency *consistency, unsigned flags, struct walrus_entries *entries)
{
    if (cursor->ahead_next >= cursor->ahead.count || cursor->claims.outstanding.root || cursor_is_paused(cursor) ||
        cursor_has_limits(cursor) || !atomic_load_explicit(&cursor->exists, memory_order_relaxed) ||
        atomic_load_explicit(&cursor->topic->first.sequence, memory_order_acquire) !=
            atomic_load_explicit(&cursor->settled_first, memory_order_relaxed))
        return false;
    const struct walrus_entry *next = &cursor->ahead.items[cursor->ahead_next];
    if (next->sequence != cursor->claims.position.sequence ||
        !fits(limits, next->length, cursor->topic->delimiter_bytes) || !entry_is_plain_job(next))
        return false;
    const bool reserves = reserve_applies_locked(cursor, consistency, flags);
    if ((!reserves && !may_lag(cursor, consistency, next->sequence + 1)) || !copy_ahead(cursor, limits, entries))
        return false;
    const struct walrus_entry *last = &entries->items[entries->count - 1];
    const struct cursor_place after = {last->sequence + 1, last->offset + last->length + cursor->topic->delimiter_bytes};
    if (reserves ? !reserve_try_locked(cursor, after, entries->count) : !may_lag(cursor, consistency, after.sequence))
        return false;
    cursor->queue.last_read = (struct walrus_run){next->sequence, after.sequence};
    cursor->ahead_next += entries->count;
    cursor->claims.position.sequence = after.sequence;
    cursor->claims.position.offset = after.offset;
    return true;
}

/* Of a call that is through: what the handle keeps now. */
static void settle_kept(struct walrus_cursor *handle, const struct cursor_run *run, bool succeeded, unsigned flags,
                        uint64_t first_before, uint64_t end_before)
{
    if (!succeeded && end_before != 0)
        kept_begin_locked(handle, first_before, end_before);
    else if (succeeded && (flags & WALRUS_KEEP) && run->fetched)
        kept_begin_locked(handle, run->first, run->after.sequence);
    else
        kept_end_locked(handle);
}

enum walrus_code cursor_read(struct walrus_cursor *handle, const struct walrus_read_limits *limits, unsigned flags,
                             struct walrus_entries *entries, struct walrus_error *error)
{
    struct walrus_read_limits bounded = *limits;
    struct walrus_consistency consistency = cursor_consistency(handle);
    bound(&bounded, &consistency, (flags & WALRUS_PEEK) != 0);
    bool at_hand = (flags & WALRUS_AT_HAND) != 0;
    enum walrus_code code = cursor_lock(handle, at_hand ? flags | WALRUS_NONBLOCK : flags, error);
    if (code != WALRUS_OK)
        return code;
    uint64_t first_before = handle->kept_first, end_before = handle->kept_end;
    bool again = (bounded.max_entries != 1 && !at_hand) || (flags & (WALRUS_PEEK | WALRUS_KEEP)) != 0 ||
                 !read_at_hand(handle->shared, &bounded, &consistency, flags, entries);
    if (again)
        entries_reset(entries);
    if (again && at_hand) {
        code = error_set(error, WALRUS_E_WOULD_BLOCK, 0,
                         "the next entry of '%s' is not in memory; read without WALRUS_AT_HAND",
                         handle->shared->topic->name);
        again = false;
    }
    struct cursor_run run = {.purpose = flags & WALRUS_PEEK ? RUN_PEEK : RUN_READ, .may_join = (flags & WALRUS_LINES) != 0};
    if (!(flags & WALRUS_PEEK))
        atomic_store_explicit(&handle->is_searching, false, memory_order_relaxed);
    while (again)
        code = read_locked(handle, &bounded, &consistency, flags, entries, &run, &again, error);
    if ((flags & WALRUS_PEEK) == 0 && (handle->kept_end != 0 || end_before != 0))
        settle_kept(handle, &run, code == WALRUS_OK, flags, first_before, end_before);
    group_cursor_unlock(handle->shared);
    return code;
}

/* ---- moving ---- */

static enum walrus_code skip_locked(struct group_cursor *cursor, uint64_t *skipped_entries, struct walrus_error *error)
{
    const struct outstanding_range *range = group_cursor_again_locked(cursor);
    struct walrus_position after = cursor->claims.position;
    if (range)
        after = (struct walrus_position){.sequence = range->first};
    uint64_t first = after.sequence;
    enum walrus_code code = topic_skip_damage(cursor->topic, &after, skipped_entries, error);
    if (code == WALRUS_OK && after.sequence != first && cursor->topic->log->is_replica)
        return error_set(error, WALRUS_E_DAMAGED, 0,
                         "entry %" PRIu64 " of '%s' is damaged on this replica only; replace the replica", first,
                         cursor->topic->name);
    if (code == WALRUS_OK && after.sequence == first && !range) {
        /* Only a mark was damaged: the next read begins behind it. */
        cursor->claims.position = after;
        cursor_drop_ahead_locked(cursor);
    }
    if (code != WALRUS_OK || after.sequence == first)
        return code;
    failures_mark(&cursor->failures, &cursor->claims, &(struct walrus_run){first, after.sequence}, 1, WALRUS_REMOVED);
    if (range) {
        /* Only of what waits to be handed out again; the rest is somebody's, or was handed out before. */
        uint64_t end = outstanding_available_end(&cursor->claims.outstanding, first, after.sequence);
        *skipped_entries = end - first;
        if (!outstanding_cut(&cursor->claims.outstanding, first, end))
            return error_set(error, WALRUS_E_NO_MEMORY, 0, "skip in '%s': out of memory", cursor->topic->name);
        struct cursor_place low = group_cursor_low_without_locked(cursor, first, end);
        if (low.sequence != atomic_load(&cursor->durable_sequence))
            code = checkpoint_locked(cursor, low, error);
        if (code == WALRUS_OK)
            cursor_remove_locked(cursor, EVENT_READ, first, end);
        return code;
    }
    if (group_cursor_low_locked(cursor).sequence == cursor->claims.position.sequence)
        code = checkpoint_locked(cursor, (struct cursor_place){after.sequence, after.offset}, error);
    if (code == WALRUS_OK) {
        cursor->claims.position = after;
        cursor_drop_ahead_locked(cursor);
    }
    return code;
}

enum walrus_code cursor_skip_damage(struct walrus_cursor *handle, uint64_t *skipped_entries, struct walrus_error *error)
{
    enum walrus_code code = cursor_lock(handle, 0, error);
    if (code != WALRUS_OK)
        return code;
    checkpoint_await_locked(handle->shared);
    group_cursor_expire_locked(handle->shared);
    handle->shared->queue.claims_changed = true;
    code = skip_locked(handle->shared, skipped_entries, error);
    failures_drop_unfinished(&handle->shared->failures, &handle->shared->claims);
    group_cursor_unlock(handle->shared);
    return code;
}

enum walrus_code cursor_get(struct walrus_cursor *handle, uint64_t *sequence, struct walrus_error *error)
{
    enum walrus_code code = cursor_lock(handle, 0, error);
    if (code != WALRUS_OK)
        return code;
    *sequence = group_cursor_next_locked(handle->shared);
    group_cursor_unlock(handle->shared);
    return WALRUS_OK;
}

enum walrus_code cursor_missed(struct walrus_cursor *handle, uint64_t *missed, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    /* In this order: settling counts the missed entries before it stores settled_first. */
    if (atomic_load(&cursor->settled_first) == atomic_load(&cursor->topic->first.sequence) &&
        atomic_load(&cursor->queue.missed) == 0) {
        *missed = successor_count_lost(cursor, true);
        return WALRUS_OK;
    }
    enum walrus_code code = cursor_lock(handle, 0, error);
    if (code != WALRUS_OK)
        return code;
    group_cursor_settle_locked(cursor);
    *missed = queue_state_take_missed_locked(cursor);
    group_cursor_unlock(cursor);
    *missed += successor_count_lost(cursor, true);
    return WALRUS_OK;
}

enum walrus_code cursor_count_missed(struct walrus_cursor *handle, uint64_t *missed, struct walrus_error *error)
{
    enum walrus_code code = cursor_lock(handle, 0, error);
    if (code != WALRUS_OK)
        return code;
    group_cursor_settle_locked(handle->shared);
    *missed = atomic_load(&handle->shared->queue.missed);
    group_cursor_unlock(handle->shared);
    *missed += successor_count_lost(handle->shared, false);
    return WALRUS_OK;
}

enum walrus_code cursor_close(struct walrus_cursor *handle, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    struct walrus_topic *topic = cursor->topic;
    pthread_mutex_lock(&cursor->lock);
    kept_end_locked(handle);
    activity_note_close_locked(handle);
    bool given_back = handle->holder.first != NULL;
    overdue_orphan_locked(handle);
    given_back |= delay_held_locked(handle);
    given_back |= outstanding_release(&cursor->claims.outstanding, &handle->holder);
    given_back |= lost_jobs_leave(&cursor->lost_jobs, &handle->key_keeper);
    if (given_back)
        cursor_worker_note_leases(cursor);
    checkpoint_await_locked(cursor);
    bool writable = topic->log->read_only_errno == 0;
    enum walrus_code code = writable ? checkpoint_low_locked(cursor, error) : WALRUS_OK;
    if (writable && code == WALRUS_OK)
        code = queue_state_save_pending_locked(cursor, error);
    cursor->wake_due |= given_back;
    group_cursor_unlock(cursor);
    successor_note_close(handle->shared);
    group_cursor_close(handle);
    return code;
}
