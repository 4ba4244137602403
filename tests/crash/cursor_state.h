/* cursor_state.h - looks at the entries of a cursor without taking them, which would change what comes next. */
#ifndef WALRUS_TESTS_CURSOR_STATE_H
#define WALRUS_TESTS_CURSOR_STATE_H

#include "store/consume/checkpoint.h"
#include "store/consume/first_delivery.h"
#include "store/consume/group_cursor.h"

struct entry_state {
    bool finished;
    uint32_t deliveries; /* 1 if it is uncertain */
    bool delayed;
    bool rescheduled;
    bool uncertain; /* a power cut may have lost its first delivery */
};

/* The first entry that was never handed out. */
static inline uint64_t cursor_state_position(struct walrus_cursor *handle)
{
    pthread_mutex_lock(&handle->shared->lock);
    uint64_t position = handle->shared->claims.position.sequence;
    pthread_mutex_unlock(&handle->shared->lock);
    return position;
}

static inline struct entry_state cursor_state_of(struct walrus_cursor *handle, uint64_t sequence)
{
    const struct claims *claims = &handle->shared->claims;
    pthread_mutex_lock(&handle->shared->lock);
    const struct outstanding_range *range = outstanding_from(&claims->outstanding, sequence);
    bool outstanding = range && range->first <= sequence;
    struct entry_state state = {!outstanding && sequence < claims->position.sequence,
                                outstanding ? range->deliveries : 0, outstanding && outstanding_is_delayed(range),
                                outstanding && range->is_rescheduled};
    state.uncertain = !state.finished && first_delivery_is_uncertain_locked(handle->shared, sequence);
    state.deliveries += state.uncertain;
    pthread_mutex_unlock(&handle->shared->lock);
    return state;
}

/* Whether the log has left a checkpoint to its thread, which has not stored it yet. */
static inline bool cursor_state_slot_is_due(struct walrus_cursor *handle)
{
    pthread_mutex_lock(&handle->shared->lock);
    checkpoint_notice_locked(handle->shared);
    bool is_due = handle->shared->checkpoint.due_place.sequence > atomic_load(&handle->shared->durable_sequence);
    pthread_mutex_unlock(&handle->shared->lock);
    return is_due;
}

/* Whether the queue file has a reservation of first deliveries that the next strict round is to sync. */
static inline bool cursor_state_reservation_is_unsynced(struct walrus_cursor *handle)
{
    pthread_mutex_lock(&handle->shared->lock);
    bool is_unsynced = first_delivery_awaits_sync_locked(handle->shared);
    pthread_mutex_unlock(&handle->shared->lock);
    return is_unsynced;
}

/* Lets the cursor reserve from its third read on. With `stops_clock` no read is ever too old to count. */
static inline void cursor_state_reserve_early(struct walrus_cursor *handle, bool stops_clock)
{
    pthread_mutex_lock(&handle->shared->lock);
    handle->shared->reservation.min_entries = 2;
    if (stops_clock)
        handle->shared->reservation.pace.tick_ns = UINT64_MAX;
    pthread_mutex_unlock(&handle->shared->lock);
}

/* Lets all delays end now, as if their time had passed. The queue file stays as it is. No entry may have a lease. */
static inline void cursor_state_end_delays(struct walrus_cursor *handle)
{
    pthread_mutex_lock(&handle->shared->lock);
    (void)outstanding_expire(&handle->shared->claims.outstanding, NO_LEASE - 1);
    pthread_mutex_unlock(&handle->shared->lock);
}

#endif
