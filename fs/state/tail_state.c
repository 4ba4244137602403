#include "fs/state/tail_state.h"

#include "service/core/handover.h"

/* The manual states these. */
#define ROUND_BYTES ((uint64_t)256 << 10)
#define ROUND_NS UINT64_C(1000000000)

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

bool tail_end_round(struct tail_state *tail, uint64_t position)
{
    bool holds_bytes = tail->events != TAIL_POLLS && position != tail->round_start;
    tail->round_start = position;
    return holds_bytes;
}

bool tail_round_is_over(struct tail_state *tail, uint64_t position, uint64_t now_ns)
{
    if (position == tail->round_start) {
        tail->round_start_ns = now_ns;
    }
    bool is_long = position - tail->round_start >= ROUND_BYTES || now_ns - tail->round_start_ns >= ROUND_NS;
    return is_long && tail_end_round(tail, position);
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
