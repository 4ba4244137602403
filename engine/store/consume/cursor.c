#include "store/consume/cursor.h"

#include <inttypes.h>
#include <sched.h>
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

/* Single reads are served from memory that one larger read filled. */
#define READ_AHEAD_BYTES (64u << 10)
/* The end of a topic that has grown within this time is in the page cache. */
#define FRESH_NS 1000000000u
/* A larger entry is not kept in a window, because each cursor keeps that memory. */
#define NEXT_BYTES_MAX (1u << 20)
/* So many entries that wait to be handed out again are worth reading ahead. */
#define LONG_RANGE_ENTRIES 64u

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
    if (group_is_ordered(handle->shared->group))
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

/* ---- fetching ---- */

/* A small read ends where the read-ahead does. That differs between replicas, so they use it for single entries only.
 */
static bool is_small(const struct group_cursor *cursor, const struct walrus_read_limits *limits)
{
    return limits->max_entries == 1 || (limits->max_bytes < READ_AHEAD_BYTES / 4 && !cursor->topic->log->is_replica);
}

static void drop_ahead(struct group_cursor *cursor)
{
    cursor->ahead_next = cursor->ahead.count = 0;
}

/* Copies entries out of the read-ahead as the limits allow, at least one. */
static enum walrus_code serve_ahead(struct group_cursor *cursor, const struct walrus_read_limits *limits,
                                    struct walrus_entries *entries, struct walrus_position *after,
                                    struct walrus_error *error)
{
    uint32_t delimiter_bytes = cursor->topic->delimiter_bytes;
    entries_reset(entries);
    while (cursor->ahead_next + entries->count < cursor->ahead.count) {
        const struct walrus_entry *next = &cursor->ahead.items[cursor->ahead_next + entries->count];
        if (!read_limits_allow(limits, delimiter_bytes, entries, next->length))
            break;
        if (!entries_add_copy(entries, next))
            return error_set(error, WALRUS_E_NO_MEMORY, 0, "read of '%s': out of memory", cursor->topic->name);
        after->sequence = next->sequence + 1;
        after->offset = next->offset + next->length + delimiter_bytes;
    }
    entries_settle(entries);
    return WALRUS_OK;
}

/* A read that meets a failure returns the entries before it. The other replicas return more, so here that is an error.
 */
static enum walrus_code read_completely(struct group_cursor *cursor, const struct walrus_read_limits *limits,
                                       struct cursor_run *run, struct walrus_entries *entries,
                                       struct walrus_error *error)
{
    struct walrus_topic *topic = cursor->topic;
    struct walrus_position *position = &run->after;
    if (run->may_join && !topic->log->is_replica && !group_is_ordered(cursor->group))
        return topic_read_lines(topic, position, limits, entries, error);
    enum walrus_code code = topic_read_entries(topic, position, limits, entries, error);
    if (!topic->log->is_replica || code != WALRUS_OK || entries->count == 0 ||
        !read_limits_allow(limits, topic->delimiter_bytes, entries, 0) || entries_have_most_metadata(entries, limits))
        return code;
    struct walrus_entries next = {0};
    struct walrus_position after = *position;
    code = topic_read_entries(topic, &after, &(struct walrus_read_limits){.max_entries = 1}, &next, error);
    if (code == WALRUS_OK && next.count > 0 && next.items[0].sequence == position->sequence &&
        read_limits_allow(limits, topic->delimiter_bytes, entries, next.items[0].length))
        code =
            error_set(error, WALRUS_E_IO, 0, "reading '%s' failed at entry %" PRIu64, topic->name, position->sequence);
    walrus_entries_free(&next);
    return code;
}

static enum walrus_code read_ahead(struct group_cursor *cursor, struct walrus_error *error)
{
    struct walrus_read_limits more = {.max_bytes = READ_AHEAD_BYTES};
    struct walrus_position behind = cursor->claims.position;
    cursor->ahead_next = 0;
    enum walrus_code code = topic_read_entries(cursor->topic, &behind, &more, &cursor->ahead, error);
    if (code != WALRUS_OK) {
        cursor->ahead.count = 0;
        return code;
    }
    /* The hints of the far end are of use once the entries in between are handed out. */
    cursor->claims.position.hint_block = behind.hint_block;
    cursor->claims.position.hint_place = behind.hint_place;
    cursor->claims.position.hint_sequence = behind.hint_sequence;
    return WALRUS_OK;
}

void cursor_read_fresh_locked(struct group_cursor *cursor)
{
    struct walrus_topic *topic = cursor->topic;
    const struct walrus_position *position = &cursor->claims.position;
    /* Without a hint, the read would have to search the block. */
    if (cursor->ahead_next < cursor->ahead.count || position->hint_place == 0 || position->hint_sequence != position->sequence)
        return;
    pthread_mutex_lock(&topic->lock);
    const struct topic_end_of_stream end = topic->visible;
    pthread_mutex_unlock(&topic->lock);
    if (end.sequence > position->sequence && end.offset - position->offset <= READ_AHEAD_BYTES &&
        clock_realtime_ns() - end.time_ns < FRESH_NS)
        (void)read_ahead(cursor, nullptr); /* the call that may wait meets the failure again */
}

/* The next new entries, and where the cursor stands behind them. */
static enum walrus_code fetch_new(struct group_cursor *cursor, const struct walrus_read_limits *limits,
                                  struct walrus_entries *entries, struct cursor_run *run, struct walrus_error *error)
{
    bool ahead = cursor->ahead_next < cursor->ahead.count &&
                 cursor->ahead.items[cursor->ahead_next].sequence == cursor->claims.position.sequence;
    if (ahead && !is_small(cursor, limits)) {
        /* A large read gets all that the limits allow, not the rest of a small one. */
        drop_ahead(cursor);
        ahead = false;
    }
    if (!ahead && is_small(cursor, limits)) {
        enum walrus_code code = read_ahead(cursor, error);
        if (code != WALRUS_OK)
            return code;
        ahead = cursor->ahead.count > 0;
    }
    run->after = cursor->claims.position;
    if (ahead)
        return serve_ahead(cursor, limits, entries, &run->after, error);
    return read_completely(cursor, limits, run, entries, error);
}

/*
 * A cancel far ahead leaves one long range, whose entries would each need a search of their block. False: the caller must
 * read the entry itself, and then meets any failure.
 */
static bool fetch_from_window(struct group_cursor *cursor, struct walrus_entries *entries, struct cursor_run *run)
{
    struct entry_window *window = &cursor->schedule.of_old;
    const struct walrus_entry *entry = NULL;
    entries_reset(entries);
    bool is_fetched = entry_window_get(window, cursor->topic, run->first, READ_AHEAD_BYTES, &entry, NULL) == WALRUS_OK &&
                      entry && entry->sequence == run->first && entry->length <= NEXT_BYTES_MAX &&
                      entries_add_copy(entries, entry);
    if (!is_fetched) {
        entry_window_free(window);
        return false;
    }
    entries_settle(entries);
    run->after = (struct walrus_position){.sequence = entry->sequence + 1,
                                          .offset = entry->offset + entry->length + cursor->topic->delimiter_bytes};
    return true;
}

/* Entries that were given back, as far as they stand one behind the other. */
static enum walrus_code fetch_again(struct group_cursor *cursor, const struct outstanding_range *range,
                                    const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                    struct cursor_run *run, struct walrus_error *error)
{
    struct walrus_read_limits bounded = *limits;
    uint64_t most = read_limits_entries(limits);
    uint64_t end = outstanding_available_end(&cursor->claims.outstanding, range->first,
                                             most > UINT64_MAX - range->first ? UINT64_MAX : range->first + most);
    bounded.max_entries = (size_t)(end - range->first);
    run->again = true;
    run->first = range->first;
    if (limits->max_entries == 1 && range->end - range->first > LONG_RANGE_ENTRIES && !cursor->topic->log->is_replica &&
        fetch_from_window(cursor, entries, run))
        return WALRUS_OK;
    run->after = (struct walrus_position){.sequence = range->first,
                                          .offset = range->first_offset == OFFSET_UNKNOWN ? 0 : range->first_offset};
    return read_completely(cursor, &bounded, run, entries, error);
}

static enum walrus_code fetch_ready(struct group_cursor *cursor, const struct walrus_read_limits *limits,
                                    struct walrus_entries *entries, struct cursor_run *run, struct walrus_error *error)
{
    enum walrus_code code;
    run->is_unfinished = false;
    struct walrus_read_limits allowed = *limits;
    limits = &allowed;
    if (group_is_paused(cursor->group) ||
        (group_has_limits(cursor->group) && !limits_allow_locked(cursor, run->purpose == RUN_PEEK, &allowed))) {
        (void)group_cursor_again_locked(cursor); /* a first read creates the cursor at the first retained entry */
        entries_reset(entries);
        *run = (struct cursor_run){
            .purpose = run->purpose, .first = cursor->claims.position.sequence, .after = cursor->claims.position};
        return WALRUS_OK;
    }
    if (schedule_needs_search_locked(cursor))
        return schedule_search_locked(cursor, limits, entries, run, error);
    do {
        const struct outstanding_range *range = group_cursor_again_locked(cursor);
        if (!range && run->fetched && !run->again && run->first == cursor->claims.position.sequence)
            return WALRUS_OK;
        if (schedule_expects_redriven_locked(cursor, range ? range->first : cursor->claims.position.sequence))
            return schedule_search_locked(cursor, limits, entries, run, error);
        run->fetched = false;
        if (range) {
            code = fetch_again(cursor, range, limits, entries, run, error);
        } else {
            run->again = false;
            run->first = cursor->claims.position.sequence;
            code = fetch_new(cursor, limits, entries, run, error);
        }
        /* Retention may overtake the cursor at any moment. */
    } while (code == WALRUS_E_RANGE && atomic_load(&cursor->topic->first.sequence) != cursor->settled_first);
    run->fetched = code == WALRUS_OK && entries->count > 0;
    bool may_have_headers = run->fetched && catalog_has(&cursor->topic->log->catalog, FORMAT_METADATA);
    if (may_have_headers && !schedule_cut_run_locked(cursor, entries, run))
        return schedule_search_locked(cursor, limits, entries, run, error);
    return code;
}

enum walrus_code cursor_fetch_locked(struct group_cursor *cursor, const struct walrus_read_limits *limits,
                                     struct walrus_entries *entries, struct cursor_run *run, struct walrus_error *error)
{
    enum walrus_code code = fetch_ready(cursor, limits, entries, run, error);
    if (code != WALRUS_OK || run->purpose == RUN_PEEK || !catalog_has(&cursor->topic->log->catalog, FORMAT_METADATA))
        return code;
    return expiry_cut_run_locked(cursor, entries, run, error);
}

bool cursor_search_goes_on_locked(struct walrus_cursor *handle, const struct cursor_run *run, unsigned flags,
                                  enum walrus_code *code, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    if (run->purpose == RUN_PEEK)
        return false;
    if (cursor->topic->log->is_replica) {
        atomic_store(&handle->is_searching, run->is_unfinished);
        cursor->wake_due |= run->is_unfinished;
        return false;
    }
    if (!run->is_unfinished)
        return false;
    if (flags & WALRUS_NONBLOCK) {
        *code = error_set(error, WALRUS_E_WOULD_BLOCK, 0, "many entries of '%s' are not ready; try again",
                          cursor->topic->name);
        return false;
    }
    group_cursor_unlock(cursor);
    sched_yield();
    pthread_mutex_lock(&cursor->lock);
    *code = group_cursor_check_locked(cursor, error);
    return *code == WALRUS_OK;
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
        code = reserve_applies_locked(cursor, limits, consistency, flags)
                   ? reserve_step_locked(cursor, &step, again, error)
                   : persist_read_locked(cursor, run, &step, again, error);
    }
    if (code != WALRUS_OK)
        entries_reset(entries);
    if (code != WALRUS_OK || *again)
        return code;
    if (group_has_limits(cursor->group))
        limits_charge_locked(cursor, count_entries(entries));
    cursor->queue.claims_changed = true;
    if (consistency->mode != WALRUS_STRICTLY_AT_ONCE)
        cursor->queue.last_read = (struct walrus_run){run->first, run->after.sequence};
    else if (cursor->claims.outstanding.root)
        queue_state_note_finished_locked(cursor, run->first, run->after.sequence);
    if (run->again)
        cursor_remove_locked(cursor, EVENT_READ, run->first, run->after.sequence);
    else
        cursor_advance_locked(cursor, &run->after);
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

/*
 * The common case of single reads, for their speed: the entry is in memory, nothing is outstanding, and nothing needs
 * to be made durable or asked for. Does what read_locked() would do. False, with nothing done: it is another case.
 */
static bool read_one_ahead(struct group_cursor *cursor, const struct walrus_read_limits *limits,
                           const struct walrus_consistency *consistency, unsigned flags, struct walrus_entries *entries)
{
    if (cursor->ahead_next >= cursor->ahead.count || cursor->claims.outstanding.root || group_is_paused(cursor->group) ||
        group_has_limits(cursor->group) || !atomic_load_explicit(&cursor->exists, memory_order_relaxed) ||
        atomic_load_explicit(&cursor->topic->first.sequence, memory_order_acquire) !=
            atomic_load_explicit(&cursor->settled_first, memory_order_relaxed))
        return false;
    const struct walrus_entry *next = &cursor->ahead.items[cursor->ahead_next];
    struct cursor_place after = {next->sequence + 1, next->offset + next->length + cursor->topic->delimiter_bytes};
    bool lags = may_lag(cursor, consistency, after.sequence);
    if (next->sequence != cursor->claims.position.sequence ||
        !fits(limits, next->length, cursor->topic->delimiter_bytes) || !entry_is_plain_job(next) ||
        (!lags && !reserve_applies_locked(cursor, limits, consistency, flags)))
        return false;
    entries_reset(entries);
    if (!entries_add_copy(entries, next) || (!lags && !reserve_try_locked(cursor, after))) {
        entries_reset(entries);
        return false;
    }
    entries_settle(entries);
    cursor->queue.last_read = (struct walrus_run){next->sequence, after.sequence};
    cursor->ahead_next++;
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
    bool again = bounded.max_entries != 1 || (flags & (WALRUS_PEEK | WALRUS_KEEP)) != 0 ||
                 !read_one_ahead(handle->shared, &bounded, &consistency, flags, entries);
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
        drop_ahead(cursor);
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
        drop_ahead(cursor);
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
