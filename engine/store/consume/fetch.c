#include "store/consume/fetch.h"

#include <sched.h>

#include "base/clock.h"
#include "base/error.h"
#include "format/file_header.h"
#include "store/consume/expiry.h"
#include "store/consume/group_limits.h"
#include "store/consume/overdue.h"
#include "store/consume/queue_state.h"
#include "store/read/read.h"
#include "store/read/seek.h"
#include "store/state/log_state.h"

/* Single reads are served from memory that one larger read filled. */
#define READ_AHEAD_BYTES (64u << 10)
/* The end of a topic that has grown within this time is in the page cache. */
#define FRESH_NS 1000000000u
/* A larger entry is not kept in a window, because each cursor keeps that memory. */
#define NEXT_BYTES_MAX (1u << 20)
/* So many entries that wait to be handed out again are worth reading ahead. */
#define LONG_RANGE_ENTRIES 64u

/* A small read ends where the read-ahead does. That differs between replicas, so they use it for single entries only.
 */
static bool is_small(const struct group_cursor *cursor, const struct walrus_read_limits *limits)
{
    return limits->max_entries == 1 || (limits->max_bytes < READ_AHEAD_BYTES / 4 && !cursor->topic->log->is_replica);
}

void cursor_drop_ahead_locked(struct group_cursor *cursor)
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
    /* Replicas may have different runs. That changes the items, but never the entries that the limits allow. */
    const bool joins = run->may_join && log_has_level(topic->log, 9) && !cursor_is_ordered(cursor);
    enum walrus_code code = (joins ? topic_read_lines : topic_read_entries)(topic, position, limits, entries, error);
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
    if (cursor->ahead_next < cursor->ahead.count || position->hint_place == 0 ||
        position->hint_sequence != position->sequence)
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
        cursor_drop_ahead_locked(cursor);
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
 * A cancel far ahead leaves one long range, whose entries would each need a search of their block. False: the caller
 * must read the entry itself, and then meets any failure.
 */
static bool fetch_from_window(struct group_cursor *cursor, struct walrus_entries *entries, struct cursor_run *run)
{
    struct entry_window *window = &cursor->schedule.of_old;
    const struct walrus_entry *entry = nullptr;
    entries_reset(entries);
    bool is_fetched =
        entry_window_get(window, cursor->topic, run->first, READ_AHEAD_BYTES, &entry, nullptr) == WALRUS_OK && entry &&
        entry->sequence == run->first && entry->length <= NEXT_BYTES_MAX && entries_add_copy(entries, entry);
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
    if (cursor_is_paused(cursor) ||
        (cursor_has_limits(cursor) && !limits_allow_locked(cursor, run->purpose == RUN_PEEK, &allowed))) {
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
