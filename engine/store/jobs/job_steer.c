#include "store/jobs/job_steer.h"

#include "base/bytes.h"
#include "store/claims/backoff.h"
#include "store/consume/acknowledge.h"
#include "store/consume/checkpoint.h"
#include "store/consume/cursor_move.h"
#include "store/consume/cursor_states.h"
#include "store/consume/cursor_table.h"
#include "store/consume/dead_letter.h"
#include "store/consume/expiry.h"
#include "store/consume/queue_state.h"
#include "store/state/log_state.h"
#include "store/topic/topic_table.h"
#include "store/topic/watch.h"

/* A change can concern a million ranges, so its records are written in pieces. */
#define RECORDS_AT_ONCE 1024U

#define NO_JOBS ((struct walrus_run){0})

struct selection {
    const struct walrus_run *runs;
    size_t count;
};

/*
 * Takes the lock, and waits until nobody else writes for the cursor. On failure the lock is free. The caller needs no
 * state of the jobs in `cancelled`.
 */
static enum walrus_code begin(struct walrus_cursor *handle, struct walrus_run cancelled, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    pthread_mutex_lock(&cursor->lock);
    checkpoint_await_locked(cursor);
    enum walrus_code code = checkpoint_write_back_locked(cursor, error);
    if (code == WALRUS_OK)
        code = group_cursor_check_locked(cursor, error);
    if (code == WALRUS_OK) {
        group_cursor_expire_locked(cursor);
        group_cursor_settle_locked(cursor);
    }
    if (code == WALRUS_OK &&
        (cancelled.first > group_cursor_low_locked(cursor).sequence || cancelled.end < cursor->queue.unloaded_end))
        code = group_cursor_check_loaded_locked(cursor, error);
    if (code != WALRUS_OK)
        group_cursor_unlock(cursor);
    return code;
}

static void finish(struct group_cursor *cursor)
{
    cursor->queue.claims_changed = true;
    cursor->wake_due = true;
    cursor_worker_note_leases(cursor);
    group_cursor_unlock(cursor);
}

static struct walrus_run run_at(const struct group_cursor *cursor, struct selection selection, size_t index)
{
    uint64_t position = cursor->claims.position.sequence;
    return (struct walrus_run){min_u64(selection.runs[index].first, position),
                               min_u64(selection.runs[index].end, position)};
}

/* Makes all selected jobs outstanding, also those that no consumer has reached. */
static enum walrus_code reach_locked(struct group_cursor *cursor, struct selection selection,
                                     struct walrus_error *error)
{
    struct topic_view view;
    topic_view(cursor->topic, &view);
    while (selection.count > 0 && selection.runs[selection.count - 1].first >= view.end_sequence)
        selection.count--;
    uint64_t end = selection.count > 0 ? min_u64(selection.runs[selection.count - 1].end, view.end_sequence) : 0;
    /* A mistyped sequence must not create the cursor, which would end the hold of a new group on other topics. */
    enum walrus_code code = WALRUS_OK;
    if (!atomic_load(&cursor->exists) && end > group_cursor_low_locked(cursor).sequence)
        code = checkpoint_locked(cursor, group_cursor_low_locked(cursor), error);
    if (code != WALRUS_OK)
        return code;
    uint64_t unseen = cursor->claims.position.sequence;
    if (!claims_extend(&cursor->claims, end) || !claims_drop_gaps(&cursor->claims, &cursor->topic->gaps))
        return group_cursor_no_memory(cursor->topic, error);
    outstanding_note_untouched(&cursor->claims.outstanding, unseen, end);
    return WALRUS_OK;
}

/* ---- cancelling ---- */

/* The first job that stays. */
static uint64_t low_after_cancel(const struct group_cursor *cursor, struct selection selection)
{
    uint64_t low = group_cursor_low_locked(cursor).sequence;
    for (size_t i = 0; i < selection.count; i++) {
        struct walrus_run run = run_at(cursor, selection, i);
        if (run.first > low)
            break;
        if (run.end <= low)
            continue;
        const struct outstanding_range *next = outstanding_from(&cursor->claims.outstanding, run.end);
        low = next ? max_u64(next->first, run.end) : cursor->claims.position.sequence;
    }
    return low;
}

static enum walrus_code cut_all(struct group_cursor *cursor, struct selection selection, struct walrus_error *error)
{
    for (size_t i = 0; i < selection.count; i++) {
        struct walrus_run run = run_at(cursor, selection, i);
        if (run.first < run.end && !outstanding_cut(&cursor->claims.outstanding, run.first, run.end))
            return group_cursor_no_memory(cursor->topic, error);
    }
    return WALRUS_OK;
}

/* Finishes the selected jobs of the runs that end by `limit`, and returns their number. */
static uint64_t remove_jobs(struct group_cursor *cursor, struct selection selection, uint64_t limit)
{
    uint64_t count = 0;
    for (size_t i = 0; i < selection.count; i++) {
        struct walrus_run run = run_at(cursor, selection, i);
        if (run.first == run.end || run.end > limit)
            break;
        count += outstanding_count(&cursor->claims.outstanding, run.first, run.end);
        cursor_remove_locked(cursor, EVENT_CANCEL, run.first, run.end);
    }
    cursor->activity.cancelled += count;
    return count;
}

/* The slot covers the oldest jobs, so that these can be cancelled on a full disk. Records cover the others. */
static enum walrus_code cancel_locked(struct group_cursor *cursor, struct selection selection,
                                      enum walrus_outcome outcome, uint64_t *cancelled, struct walrus_error *error)
{
    enum walrus_code code = reach_locked(cursor, selection, error);
    if (code == WALRUS_OK)
        code = cut_all(cursor, selection, error);
    if (code != WALRUS_OK)
        return code;
    failures_mark(&cursor->failures,
                  &(struct claims){.outstanding = cursor->claims.outstanding, .position.sequence = UINT64_MAX},
                  selection.runs, selection.count, outcome); /* all that are selected are outstanding */
    uint64_t low = low_after_cancel(cursor, selection);
    if (low > group_cursor_low_locked(cursor).sequence)
        code = checkpoint_locked(cursor, (struct cursor_place){.sequence = low}, error);
    if (code != WALRUS_OK)
        return code;
    *cancelled = remove_jobs(cursor, selection, low);
    struct queue_records records = {0};
    for (size_t i = 0; i < selection.count; i++) {
        struct walrus_run run = run_at(cursor, selection, i);
        if (outstanding_count(&cursor->claims.outstanding, run.first, run.end) > 0)
            queue_records_add_range(&records, QUEUE_DONE, run.first, run.end, 0);
    }
    code = queue_state_save_records_locked(cursor, &records, true, error);
    if (code == WALRUS_OK)
        *cancelled += remove_jobs(cursor, selection, UINT64_MAX);
    return code;
}

enum walrus_code jobs_cancel(struct walrus_cursor *handle, const struct walrus_run *runs, size_t run_count,
                             uint64_t *cancelled, struct walrus_error *error)
{
    enum walrus_code code = begin(handle, run_count > 0 ? runs[0] : NO_JOBS, error);
    if (code != WALRUS_OK)
        return code;
    code = cursor_begin_taking_away_locked(handle->shared, error);
    if (code == WALRUS_OK)
        code = cancel_locked(handle->shared, (struct selection){runs, run_count}, WALRUS_CANCELLED, cancelled, error);
    cursor_end_taking_away_locked(handle->shared);
    finish(handle->shared);
    return code;
}

/* ---- expiry ---- */

/* Copies the expired jobs from `first` on that can share a move. There are none if another call has finished them. */
static enum walrus_code gather_expired_locked(struct group_cursor *cursor, uint64_t first, struct walrus_entries *jobs,
                                              struct walrus_error *error)
{
    constexpr size_t READ_BYTES = 16U << 10;
    struct entry_window window = {0};
    enum walrus_code code = WALRUS_OK;
    uint32_t deliveries = 0;
    size_t bytes = 0;
    for (uint64_t at = first; code == WALRUS_OK && at - first < MOVE_ENTRIES_MAX && bytes < MOVE_BYTES_MAX; at++) {
        const struct outstanding_range *range = outstanding_from(&cursor->claims.outstanding, at);
        const bool is_new = at >= cursor->claims.position.sequence;
        const struct walrus_entry *entry = nullptr;
        if (!is_new && (!range || range->first > at || !range->available))
            break;
        const uint32_t own_deliveries = is_new ? 0 : range->deliveries;
        code = entry_window_get(&window, cursor->topic, at, READ_BYTES, &entry, error);
        if (code != WALRUS_OK || !entry || entry->sequence != at || !expiry_has_come(cursor, entry) ||
            (at > first && own_deliveries != deliveries))
            break;
        deliveries = own_deliveries;
        bytes += entry->length;
        if (!entries_add_copy(jobs, entry))
            code = group_cursor_no_memory(cursor->topic, error);
    }
    entries_settle(jobs);
    entry_window_free(&window);
    /* The next take meets the failure. The other replicas finish more, so there it is an error at once. */
    return !cursor->topic->log->is_replica && (jobs->count > 0 || code == WALRUS_E_RANGE) ? WALRUS_OK : code;
}

enum walrus_code jobs_expire(struct walrus_cursor *handle, uint64_t first, const struct letter_target *target,
                             uint64_t *moved, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    struct walrus_entries jobs = {0};
    enum walrus_code code = begin(handle, NO_JOBS, error);
    if (code != WALRUS_OK)
        return code;
    if (target && !atomic_load(&cursor->exists))
        code = checkpoint_locked(cursor, group_cursor_low_locked(cursor), error);
    if (code == WALRUS_OK && target)
        code = dead_letter_prepare_locked(cursor, error);
    if (code == WALRUS_OK)
        code = gather_expired_locked(cursor, first, &jobs, error);
    const struct walrus_run run = {first, first + jobs.count};
    if (code == WALRUS_OK && jobs.count > 0 && target) {
        code = reach_locked(cursor, (struct selection){&run, 1}, error);
        if (code == WALRUS_OK)
            code = dead_letter_move_expired_locked(handle, &jobs, target, error);
        *moved += code == WALRUS_OK ? jobs.count : 0;
    } else if (code == WALRUS_OK && jobs.count > 0) {
        code = cancel_locked(cursor, (struct selection){&run, 1}, WALRUS_EXPIRED, &(uint64_t){0}, error);
        cursor_end_taking_away_locked(cursor);
    }
    finish(cursor);
    walrus_entries_free(&jobs);
    return code;
}

/* ---- a new due time ---- */

struct new_time {
    uint64_t due_ns; /* since the epoch, and not before `now_ns` */
    uint64_t now_ns;
    uint64_t clock_offset_ns;
    bool is_snooze; /* it applies to held jobs, and takes back their delivery */
};

static struct new_time time_now(const struct walrus_log *log)
{
    uint64_t offset_ns = group_cursor_clock_offset_ns(log);
    uint64_t now_ns = group_cursor_clock_ns(log) + offset_ns;
    return (struct new_time){.due_ns = now_ns, .now_ns = now_ns, .clock_offset_ns = offset_ns};
}

/* Sets *part to the next jobs of *run that get the time, and takes them out of *run. NULL: there are none. */
static const struct outstanding_range *next_part(const struct outstanding *set, const struct new_time *time,
                                                 struct walrus_run *run, struct walrus_run *part)
{
    const struct outstanding_range *range = NULL;
    while (run->first < run->end && (range = outstanding_from(set, run->first)) && range->first < run->end) {
        *part = (struct walrus_run){max_u64(range->first, run->first), min_u64(range->end, run->end)};
        run->first = part->end;
        if (time->is_snooze || !range->holder || range->available)
            return range;
    }
    return NULL;
}

/* A job that is due now gets a time too. After a crash, one without a time would get its group's backoff. */
static enum walrus_code write_time_locked(struct group_cursor *cursor, struct selection selection,
                                          const struct new_time *time, struct walrus_error *error)
{
    struct queue_records records = {0};
    /* A record of entries that a power cut has lost would be dropped. */
    enum walrus_code code = WALRUS_OK;
    if (selection.count > 0)
        code = checkpoint_ready_data(cursor, run_at(cursor, selection, selection.count - 1).end, error);
    if (code != WALRUS_OK)
        return code;
    for (size_t i = 0; i < selection.count; i++) {
        struct walrus_run run = run_at(cursor, selection, i);
        struct walrus_run part;
        const struct outstanding_range *range = NULL;
        while ((range = next_part(&cursor->claims.outstanding, time, &run, &part))) {
            if (records.count == RECORDS_AT_ONCE)
                code = queue_state_save_records_locked(cursor, &records, false, error);
            if (code != WALRUS_OK)
                return code;
            const struct queue_record record = {
                .kind = QUEUE_DELIVERIES,
                .range = {.first = part.first,
                          .end = part.end,
                          .deliveries = deliveries_changed(range->deliveries, time->is_snooze ? -1 : 0),
                          .due_ns = time->due_ns,
                          .is_rescheduled = true}};
            queue_records_add(&records, &record);
        }
    }
    return queue_state_save_records_locked(cursor, &records, true, error);
}

static enum walrus_code store_time_locked(struct group_cursor *cursor, struct selection selection,
                                          const struct new_time *time, struct walrus_error *error)
{
    enum walrus_code code = write_time_locked(cursor, selection, time, error);
    if (code != WALRUS_OK) /* the file may have the first pieces */
        queue_stream_note_stale_delays(cursor->checkpoint.stream);
    return code;
}

static enum walrus_code apply_time_locked(struct group_cursor *cursor, struct selection selection,
                                          const struct new_time *time, uint64_t *changed, struct walrus_error *error)
{
    struct outstanding *set = &cursor->claims.outstanding;
    struct claim_terms terms = {.lease_end_ns = NO_LEASE, .deliveries = time->is_snooze ? -1 : 0};
    if (time->due_ns > time->now_ns)
        terms.lease_end_ns = group_cursor_local_time(time->due_ns, time->clock_offset_ns);
    for (size_t i = 0; i < selection.count; i++) {
        struct walrus_run run = run_at(cursor, selection, i);
        struct walrus_run part;
        while (next_part(set, time, &run, &part)) {
            if (!outstanding_cut(set, part.first, part.end))
                return group_cursor_no_memory(cursor->topic, error);
            outstanding_set_rescheduled(set, part.first, part.end, true);
            cursor_pass_locked(cursor, time->is_snooze ? EVENT_GIVE_BACK : EVENT_RESCHEDULE, part.first, part.end,
                               &terms);
            *changed += part.end - part.first;
        }
    }
    return WALRUS_OK;
}

enum walrus_code jobs_reschedule(struct walrus_cursor *handle, const struct walrus_run *runs, size_t run_count,
                                 uint64_t due_ns, uint64_t *rescheduled, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    const struct selection selection = {runs, run_count};
    enum walrus_code code = begin(handle, NO_JOBS, error);
    if (code != WALRUS_OK)
        return code;
    group_cursor_follow_clock_locked(cursor); /* an earlier jump of the clock must not move the new time */
    struct new_time time = time_now(cursor->topic->log);
    time.due_ns = max_u64(due_ns, time.now_ns);
    code = reach_locked(cursor, selection, error);
    if (code == WALRUS_OK)
        code = store_time_locked(cursor, selection, &time, error);
    if (code == WALRUS_OK)
        code = apply_time_locked(cursor, selection, &time, rescheduled, error);
    finish(cursor);
    return code;
}

enum walrus_code jobs_snooze(struct walrus_cursor *handle, uint64_t sequence, uint64_t count, uint32_t delay_ms,
                             struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    const struct walrus_run run = {sequence, sequence + count};
    const struct selection selection = {&run, 1};
    uint64_t snoozed = 0;
    enum walrus_code code = begin(handle, NO_JOBS, error);
    if (code != WALRUS_OK)
        return code;
    group_cursor_follow_clock_locked(cursor);
    struct new_time time = time_now(cursor->topic->log);
    time.due_ns += delay_ms * NS_PER_MS;
    time.is_snooze = true;
    code = cursor_check_held_locked(handle, sequence, count, error);
    if (code == WALRUS_OK)
        code = queue_state_unless_full(cursor, store_time_locked(cursor, selection, &time, error));
    if (code == WALRUS_OK)
        code = apply_time_locked(cursor, selection, &time, &snoozed, error);
    finish(cursor);
    return code;
}

/* ---- the end of a pause ---- */

static enum walrus_code wake_consumers(struct walrus_topic *topic, void *group, struct walrus_error *error)
{
    (void)error;
    struct group_cursor *cursor = cursors_find(topic, group);
    if (cursor) {
        topic_wake(topic);
        group_cursor_release(cursor);
    }
    return WALRUS_OK;
}

enum walrus_code jobs_wake_group(struct walrus_log *log, struct group *group, struct walrus_error *error)
{
    return topic_table_each(&log->names, wake_consumers, group, error);
}
