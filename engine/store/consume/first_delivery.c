#include "store/consume/first_delivery.h"

#include "base/bytes.h"
#include "store/consume/cursor_worker.h"
#include "store/files/must.h"
#include "store/files/sabotage.h"
#include "store/state/log_state.h"

#define AHEAD_MIN_ENTRIES 64U
/* A round takes as many jobs as are held. It must fit into the quarter between a renewal and the worker's sync. */
#define AHEAD_ROUNDS 4U

static struct queue_file *file_of(const struct group_cursor *cursor)
{
    return &log_groups(cursor->topic->log)->queue;
}

static enum walrus_code store(struct group_cursor *cursor, struct walrus_run run, bool sync, struct walrus_error *error)
{
    struct queue_record record = {.kind = QUEUE_RESERVED,
                                  .range = {run.first, run.end, .cache_id = cursor->topic->log->io->cache_id}};
    const struct queue_records records = {.items = &record, .count = 1};
    if (SABOTAGED(deliveries_unreserved))
        return WALRUS_OK;
    return queue_file_append(file_of(cursor), cursor->checkpoint.stream, &records, sync, error);
}

bool first_delivery_awaits_sync_locked(struct group_cursor *cursor)
{
    struct first_deliveries *state = &cursor->first_deliveries;
    if (state->written_end > state->reserved.end && queue_file_is_durable(file_of(cursor), state->ticket))
        state->reserved.end = state->written_end;
    return state->written_end > state->reserved.end;
}

bool first_delivery_is_reserved_locked(struct group_cursor *cursor, uint64_t first, uint64_t end)
{
    const struct first_deliveries *state = &cursor->first_deliveries;
    const uint64_t reserved_end = first_delivery_awaits_sync_locked(cursor) ? state->reserved.end : state->written_end;
    return state->reserved.first <= first && end <= reserved_end;
}

/* A power cut counts one delivery too many for so many jobs, so they are as few as the workers' speed allows. */
static uint64_t entries_ahead(const struct group_cursor *cursor, struct walrus_consistency consistency)
{
    uint64_t ahead = AHEAD_MIN_ENTRIES + AHEAD_ROUNDS * cursor->first_deliveries.most_held;
    if (consistency.mode == WALRUS_AT_LEAST_ONCE)
        ahead = max_u64(ahead, consistency.interval_entries);
    return min_u64(ahead, WALRUS_RESERVE_MAX);
}

/* The reservation also reaches back, for the jobs that have waited for their key or their time. */
static void write_next(struct group_cursor *cursor, uint64_t taken, uint64_t end)
{
    struct first_deliveries *state = &cursor->first_deliveries;
    const uint64_t first = max_u64(state->reserved.first, taken - min_u64(taken, WALRUS_RESERVE_MAX));
    /*
     * A power cut can keep this record and lose earlier counts, so the record must cover those too. If the cursor has
     * passed over many jobs since, a sync keeps these out of the record.
     */
    struct walrus_run stored = {state->reserved.first, end};
    if (state->reserved.end == 0 ||
        (first > state->reserved.end && queue_file_sync(file_of(cursor), NULL) == WALRUS_OK))
        stored.first = first;
    MUST(state->written_end == state->reserved.end && end > state->reserved.end);
    if (store(cursor, stored, false, NULL) != WALRUS_OK)
        return;
    queue_file_compact_late(file_of(cursor));
    state->reserved.first = first;
    state->written_end = end;
    state->ticket = queue_file_ticket(file_of(cursor));
    state->most_held -= state->most_held / 8;
    state->is_stored = true;
    state->has_asked_worker = false;
}

void first_delivery_reserve_locked(struct group_cursor *cursor, uint64_t first, uint64_t end,
                                   struct walrus_consistency consistency)
{
    struct first_deliveries *state = &cursor->first_deliveries;
    struct walrus_log *log = cursor->topic->log;
    /* Without an id of the page cache, an open could not tell a kill from a power cut. */
    if (log->is_replica || log->io->cache_id == 0 || !cursor->checkpoint.stream)
        return;
    state->most_held = max_u64(state->most_held, cursor->claims.outstanding.held_entries);
    const uint64_t ahead = entries_ahead(cursor, consistency);
    if (state->written_end == state->reserved.end && end + ahead / 2 > state->reserved.end)
        write_next(cursor, first, end + ahead);
    /* A strict round usually syncs the record meanwhile. A take beyond the reservation syncs the file itself. */
    const uint64_t margin = consistency.mode == WALRUS_STRICTLY_AT_ONCE ? ahead / 4 : ahead / 2;
    const bool runs_out = end <= state->reserved.end && end + margin > state->reserved.end;
    if (runs_out && !state->has_asked_worker && !log->io->no_threads)
        state->has_asked_worker = cursor_worker_ask_sync(log, file_of(cursor));
}

bool first_delivery_is_uncertain_locked(const struct group_cursor *cursor, uint64_t sequence)
{
    const struct walrus_run uncertain = cursor->first_deliveries.uncertain;
    if (sequence < uncertain.first || sequence >= uncertain.end)
        return false;
    return outstanding_delivered(&cursor->claims.outstanding, sequence, sequence + 1) == 0;
}

enum walrus_code first_delivery_end_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    struct first_deliveries *state = &cursor->first_deliveries;
    if (!state->is_stored)
        return WALRUS_OK;
    *state = (struct first_deliveries){.uncertain = state->uncertain};
    return store(cursor, (struct walrus_run){0}, true, error);
}
