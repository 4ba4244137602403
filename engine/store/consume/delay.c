#include "store/consume/delay.h"

#include "base/bytes.h"
#include "store/claims/backoff.h"
#include "store/consume/checkpoint.h"
#include "store/consume/cursor_states.h"
#include "store/consume/queue_state.h"
#include "store/state/log_state.h"

static uint64_t due_of(const struct outstanding_range *range, const struct return_terms *terms, uint64_t now_ns)
{
    if (terms->max_deliveries > 0 && range->deliveries >= terms->max_deliveries)
        return NO_LEASE;
    if (terms->has_delay)
        return terms->delay_ms > 0 ? now_ns + terms->delay_ms * NS_PER_MS : NO_LEASE;
    return range->backoff_ms > 0 ? backoff_due_ns(range->backoff_ms, range->deliveries, now_ns) : NO_LEASE;
}

void delay_run_locked(struct group_cursor *cursor, uint64_t first, uint64_t end, const struct return_terms *terms)
{
    struct outstanding *set = &cursor->claims.outstanding;
    group_cursor_follow_clock_locked(cursor); /* an earlier jump or sleep must not shorten the new delay */
    uint64_t now_ns = group_cursor_clock_ns(cursor->topic->log);
    uint64_t delayed_before = set->delayed_entries;
    for (uint64_t at = first; at < end;) {
        const struct outstanding_range *range = outstanding_from(set, at);
        uint64_t range_end = range->end;
        cursor_pass_locked(cursor, EVENT_GIVE_BACK, at, range_end,
                           &(struct claim_terms){.lease_end_ns = due_of(range, terms, now_ns)});
        at = range_end;
    }
    if (set->delayed_entries != delayed_before)
        queue_state_save_delays_locked(cursor, first, end);
}

bool delay_spares_held_locked(const struct walrus_cursor *handle)
{
    return handle->holder_id != 0 && handle->key_keeper.holder && log_has_level(handle->shared->topic->log, 6);
}

bool delay_held_locked(struct walrus_cursor *handle)
{
    const struct holder *holder = &handle->holder;
    if (!holder->backs_off || !holder->first || delay_spares_held_locked(handle))
        return false;
    checkpoint_await_locked(handle->shared);
    while (holder->first)
        delay_run_locked(handle->shared, holder->first->first, holder->first->end, &(struct return_terms){0});
    return true;
}
