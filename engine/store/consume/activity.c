#include "store/consume/activity.h"

#include <utlist.h>

#include "base/bytes.h"
#include "store/state/log_state.h"

/* A worker holds nothing while its acknowledgement is synced, and short jobs spend most of their time there. */
#define STILL_BUSY_NS UINT64_C(100000000)
#define LONGEST_FADES_BY 16U /* a sixteenth with each job */

static uint64_t clock_of(const struct group_cursor *cursor)
{
    return group_cursor_coarse_clock_ns(cursor->topic->log);
}

static uint64_t time_since(uint64_t time_ns, uint64_t now_ns)
{
    return now_ns - min_u64(time_ns, now_ns);
}

static void note_progress(struct group_cursor *cursor, uint64_t now_ns)
{
    cursor->activity.progress_ns = now_ns;
    cursor->activity.seen_position = cursor->claims.position.sequence;
}

static void note_answers(struct group_cursor *cursor, uint64_t count, bool have_failed, uint64_t now_ns)
{
    struct cursor_activity *activity = &cursor->activity;
    const unsigned bits = (unsigned)min_u64(count, WALRUS_RECENT_ANSWERS);
    const uint32_t added = have_failed ? (1U << bits) - 1 : 0;
    activity->recent_failures = (uint16_t)((uint32_t)activity->recent_failures << bits | added);
    activity->recent_count = (uint16_t)min_u64(activity->recent_count + bits, WALRUS_RECENT_ANSWERS);
    note_progress(cursor, now_ns);
}

static void note_failure(struct group_cursor *cursor, uint64_t count, uint64_t now_ns)
{
    cursor->activity.failed += count;
    cursor->activity.failed_ns = now_ns;
    note_answers(cursor, 1, true, now_ns); /* a batch, or the jobs of a killed worker, are one attempt */
}

/* The set counts them, and the next take or report takes them over. */
static void note_timeouts(struct group_cursor *cursor, uint64_t now_ns)
{
    struct outstanding *set = &cursor->claims.outstanding;
    if (set->timed_out_entries > 0)
        note_failure(cursor, set->timed_out_entries, now_ns);
    set->timed_out_entries = 0;
}

void activity_note_open(struct walrus_cursor *handle)
{
    struct group_cursor *cursor = handle->shared;
    const uint64_t now_ns = clock_of(cursor);
    pthread_mutex_lock(&cursor->topic->lock);
    if (!cursor->handles)
        cursor->first_open_ns = now_ns;
    DL_APPEND2(cursor->handles, handle, open_prev, open_next);
    pthread_mutex_unlock(&cursor->topic->lock);
}

static struct walrus_worker held_by(const struct walrus_cursor *handle, uint64_t now_ns)
{
    struct walrus_worker worker = {.first_held = WALRUS_NO_JOB};
    for (const struct outstanding_range *range = handle->holder.first; range; range = range->next) {
        worker.held_entries += range->end - range->first;
        worker.first_held = min_u64(worker.first_held, range->first);
        worker.held_ns = max_u64(worker.held_ns, time_since(range->taken_ns, now_ns));
    }
    return worker;
}

void activity_note_close_locked(struct walrus_cursor *handle)
{
    if (handle->takes_jobs && handle->holder.first)
        activity_note_failure_locked(handle->shared, held_by(handle, 0).held_entries);
    pthread_mutex_lock(&handle->shared->topic->lock);
    if (handle->open_prev)
        DL_DELETE2(handle->shared->handles, handle, open_prev, open_next);
    pthread_mutex_unlock(&handle->shared->topic->lock);
}

void activity_note_take_locked(struct walrus_cursor *handle, uint64_t now_ns, bool is_job)
{
    handle->took_ns = now_ns;
    handle->takes_jobs = is_job;
    note_timeouts(handle->shared, now_ns);
    note_progress(handle->shared, now_ns);
}

void activity_note_acknowledged_locked(struct group_cursor *cursor, uint64_t first, uint64_t end)
{
    struct cursor_activity *activity = &cursor->activity;
    const struct outstanding_range *range = outstanding_from(&cursor->claims.outstanding, first);
    const uint64_t now_ns = clock_of(cursor);
    activity->longest_ns -= activity->longest_ns / LONGEST_FADES_BY;
    if (range && range->taken_ns != 0)
        activity->longest_ns = max_u64(activity->longest_ns, time_since(range->taken_ns, now_ns));
    activity->acknowledged += end - first;
    note_answers(cursor, end - first, false, now_ns);
}

void activity_note_failure_locked(struct group_cursor *cursor, uint64_t count)
{
    note_failure(cursor, count, clock_of(cursor));
}

void activity_note_position_locked(struct group_cursor *cursor)
{
    if (cursor->activity.seen_position != cursor->claims.position.sequence)
        note_progress(cursor, clock_of(cursor));
}

static bool is_busy(const struct walrus_cursor *handle, uint64_t now_ns)
{
    return handle->holder.first || (handle->took_ns != 0 && time_since(handle->took_ns, now_ns) < STILL_BUSY_NS);
}

struct walrus_activity_info activity_describe_locked(struct group_cursor *cursor)
{
    const struct cursor_activity *activity = &cursor->activity;
    const uint64_t now_ns = clock_of(cursor);
    note_timeouts(cursor, now_ns);
    /* Plain reads are too quick to look at a clock, so only a report notices them. */
    if (activity->seen_position != cursor->claims.position.sequence || activity->progress_ns == 0)
        note_progress(cursor, now_ns);
    struct walrus_activity_info info = {
        .acknowledged = activity->acknowledged,
        .failed = activity->failed,
        .cancelled = activity->cancelled,
        .quiet_ns = time_since(activity->progress_ns, now_ns),
        .longest_job_ns = activity->longest_ns,
        .last_failure_age_ns = activity->failed > 0 ? time_since(activity->failed_ns, now_ns) : 0,
        .recent_answers = activity->recent_count,
        .recent_failures = (uint32_t)__builtin_popcount(activity->recent_failures),
        .has_just_failed = (activity->recent_failures & 1U) != 0,
        .moves = activity->moves,
    };
    pthread_mutex_lock(&cursor->topic->lock);
    if (cursor->handles) /* nobody was there to take a job before that */
        info.quiet_ns = min_u64(info.quiet_ns, time_since(cursor->first_open_ns, now_ns));
    for (const struct walrus_cursor *handle = cursor->handles; handle; handle = handle->open_next) {
        if (atomic_load(&handle->is_away))
            continue;
        info.workers++;
        info.busy_workers += is_busy(handle, now_ns);
    }
    pthread_mutex_unlock(&cursor->topic->lock);
    return info;
}

struct walrus_worker activity_of_worker_locked(const struct walrus_cursor *handle)
{
    const uint64_t now_ns = clock_of(handle->shared);
    struct walrus_worker worker = held_by(handle, now_ns);
    worker.pid = handle->worker_pid;
    worker.machine = handle->worker_machine;
    worker.is_busy = is_busy(handle, now_ns);
    return worker;
}
