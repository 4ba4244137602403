#include "fs/state/tail_state.h"

#include "service/core/handover.h"

/* The manual states this. */
#define ROUND_BYTES ((uint64_t)256 << 10)

void tail_start(struct tail_state *tail, atomic_uint *count, pid_t thread_id, enum tail_events events)
{
    tail->has_begun = false;
    tail->events = events;
    if (atomic_exchange(&tail->thread_id, thread_id) == 0) {
        atomic_fetch_add(count, 1);
    }
}

void tail_end(struct tail_state *tail, atomic_uint *count)
{
    if (atomic_exchange(&tail->thread_id, 0) != 0) {
        atomic_fetch_sub(count, 1);
    }
}

bool tail_ends_round(struct tail_state *tail, uint64_t position)
{
    if (tail->events == TAIL_POLLS || position - tail->round_start < ROUND_BYTES) {
        return false;
    }
    tail->round_start = position;
    return true;
}

void tail_save(const struct tail_state *tail, struct handover *state)
{
    if (tail->thread_id != 0) {
        handover_put_number(state, "tail", (uint64_t)tail->thread_id);
        handover_put_number(state, "tail_events", tail->events);
    }
}

void tail_restore(struct tail_state *tail, atomic_uint *count, const struct handover_record *record)
{
    pid_t thread_id = (pid_t)handover_number(record, "tail");
    if (thread_id != 0) {
        tail_start(tail, count, thread_id, (enum tail_events)handover_number(record, "tail_events"));
    }
}
