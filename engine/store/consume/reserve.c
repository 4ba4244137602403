#include "store/consume/reserve.h"

#include "base/bytes.h"
#include "format/file_header.h"
#include "format/not_before.h"
#include "store/files/sabotage.h"
#include "store/read/read.h"
#include "store/state/log_state.h"

/* The most that is read to find entries that are due later. A reservation ends where the reading does. */
#define SCAN_BYTES_MAX (1U << 20)
/* It is read in pieces, because the allocator would map new memory for a larger buffer each time. */
constexpr size_t SCAN_PIECE_BYTES = 32 << 10;

/*
 * The slot must not pass a job that was delivered or is not due, because a power cut would lose that job. But a cancel
 * far ahead leaves all entries before it outstanding, and those are as good as new. Returns where they end, or 0.
 * The stored state does not tell them from released jobs, so after an open each of them takes a sync.
 */
static uint64_t end_of_untouched_locked(const struct group_cursor *cursor)
{
    const struct outstanding *set = &cursor->claims.outstanding;
    const struct outstanding_range *range = outstanding_first(set);
    uint64_t end = 0;
    if (!range)
        return UINT64_MAX;
    if (set->held_entries > 0 || range->first < set->untouched_first || range->first >= set->untouched_end)
        return 0;
    /* A read has cut its own entries off the first range. */
    for (unsigned i = 0; i < 2 && range && range->available && range_obeys_header(range); i++) {
        if (i > 0 && range->first != end)
            break;
        end = range->end;
        range = outstanding_from(set, end);
    }
    return min_u64(end, set->untouched_end);
}

bool reserve_applies_locked(const struct group_cursor *cursor, const struct walrus_consistency *consistency,
                            unsigned flags)
{
    /* A power cut skips the reserved entries, so the reader must have asked for that. */
    if ((flags & WALRUS_RESERVE) == 0 || consistency->mode != WALRUS_STRICTLY_AT_ONCE)
        return false;
    /* Without an id of the page cache, an open cannot trust the exact position, so a kill would skip entries too. */
    if (cursor->topic->log->io->cache_id == 0 || !atomic_load(&cursor->exists))
        return false;
    return cursor->checkpoint.moves == 0 && !cursor_is_ordered(cursor) && end_of_untouched_locked(cursor) != 0;
}

/* Where a new reservation should end after a read of `count` entries up to `next`. 0: none is needed or possible. */
static uint64_t wanted_end_locked(struct group_cursor *cursor, uint64_t next, uint64_t count)
{
    struct reservation *reservation = &cursor->reservation;
    struct topic_view view;
    uint64_t allowed = min_u64(pace_update(&reservation->pace), WALRUS_RESERVE_MAX);
    /* A reservation that does not cover the next read of this size saves no sync. */
    if (allowed < max_u64(reservation->min_entries, count) || reservation->end > next + allowed / 2 ||
        atomic_load(&cursor->checkpoint.ahead_state) != AHEAD_IDLE)
        return 0;
    /* After a failed write the slot's version is unknown, so the position file could not name it. */
    if (reservation->is_stored && reservation->end == 0)
        return 0;
    topic_view(cursor->topic, &view);
    uint64_t end = min_u64(next + (SABOTAGED(reserves_too_much) ? 2 * allowed : allowed), view.end_sequence);
    end = min_u64(end, end_of_untouched_locked(cursor));
    if (reservation->scheduled_sequence >= next)
        end = min_u64(end, reservation->scheduled_sequence);
    return end > max_u64(next, reservation->end) ? end : 0;
}

/* The first of these entries that is no plain job, or `end`. */
static uint64_t end_of_plain_jobs(const struct walrus_entries *entries, uint64_t end)
{
    for (size_t i = 0; i < entries->count; i++) {
        if (!entry_is_plain_job(&entries->items[i]))
            return entries->items[i].sequence;
    }
    return end;
}

/* The reader would not get an entry that is due later, so a power cut must not lose it. Returns `end`, or less. */
static uint64_t end_before_scheduled_locked(struct group_cursor *cursor, uint64_t first, uint64_t end)
{
    if (!catalog_has(&cursor->topic->log->catalog, FORMAT_METADATA))
        return end;
    struct walrus_position position = {.sequence = first};
    struct walrus_entries entries = {0};
    uint64_t checked_end = first;
    for (uint64_t bytes = 0; checked_end < end && bytes < SCAN_BYTES_MAX;
         bytes += position.offset - entries.items[0].offset) {
        const struct walrus_read_limits limits = {.max_bytes = SCAN_PIECE_BYTES,
                                                  .max_entries = (size_t)(end - checked_end)};
        if (topic_read_lines(cursor->topic, &position, &limits, &entries, nullptr) != WALRUS_OK || entries.count == 0 ||
            entries.items[0].sequence != checked_end)
            break;
        checked_end = end_of_plain_jobs(&entries, position.sequence);
        if (checked_end < position.sequence) {
            cursor->reservation.scheduled_sequence = checked_end;
            break;
        }
    }
    walrus_entries_free(&entries);
    return checked_end;
}

static void extend_locked(struct group_cursor *cursor, const struct checkpoint_step *step, uint64_t count)
{
    uint64_t next = step->after.sequence;
    uint64_t first = max_u64(next, cursor->reservation.end);
    uint64_t end = wanted_end_locked(cursor, next, count);
    if (end > first)
        end = end_before_scheduled_locked(cursor, first, end);
    if (end > first)
        checkpoint_reserve_locked(cursor, step->before, end, next > cursor->reservation.end);
}

static bool consume_reserved_locked(struct group_cursor *cursor, struct cursor_place after)
{
    if (after.sequence > cursor->reservation.end || !checkpoint_store_exact_locked(cursor, after))
        return false;
    cursor->checkpoint.durable_offset = after.offset;
    atomic_store(&cursor->durable_sequence, after.sequence);
    return true;
}

bool reserve_try_locked(struct group_cursor *cursor, struct cursor_place after, uint64_t count)
{
    checkpoint_notice_locked(cursor);
    if (wanted_end_locked(cursor, after.sequence, count) != 0 || !consume_reserved_locked(cursor, after))
        return false;
    pace_count(&cursor->reservation.pace, count);
    return true;
}

static enum walrus_code wait_locked(struct group_cursor *cursor, const struct checkpoint_step *step, uint64_t count,
                                    bool *again, struct walrus_error *error)
{
    if (!step->nonblock)
        extend_locked(cursor, step, count);
    if (consume_reserved_locked(cursor, step->after))
        return WALRUS_OK;
    if (step->nonblock || atomic_load(&cursor->checkpoint.ahead_state) == AHEAD_IDLE)
        return checkpoint_step_locked(cursor, step, again, error);
    checkpoint_await_locked(cursor); /* the worker is probably storing the next reservation */
    *again = true;
    return WALRUS_OK;
}

enum walrus_code reserve_step_locked(struct group_cursor *cursor, const struct checkpoint_step *step, uint64_t count,
                                     bool *again, struct walrus_error *error)
{
    struct pace *pace = &cursor->reservation.pace;
    *again = false;
    if (reserve_try_locked(cursor, step->after, count))
        return WALRUS_OK;
    enum walrus_code code = wait_locked(cursor, step, count, again, error);
    pace_skip_wait(pace);
    if (code == WALRUS_OK && !*again)
        pace_count(pace, count);
    return code;
}
