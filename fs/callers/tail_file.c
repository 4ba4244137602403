#include "fs/callers/tail_file.h"

#include "service/core/handover.h"

#define THREAD_SLOTS 1024U

/* How many files have a tail that waits for events, by its thread's id. */
static atomic_uint waiting_counts[THREAD_SLOTS];

static atomic_uint *waiting_count_of(pid_t thread_id)
{
    return &waiting_counts[(unsigned)thread_id % THREAD_SLOTS];
}

bool tail_may_wait_for_events(pid_t thread_id)
{
    return thread_id != 0 && atomic_load_explicit(waiting_count_of(thread_id), memory_order_relaxed) > 0;
}

static void tail_stop_events(struct tail_state *tail)
{
    if (tail->events != TAIL_POLLS && atomic_exchange(&tail->events, TAIL_POLLS) != TAIL_POLLS) {
        atomic_fetch_sub(waiting_count_of(tail->thread_id), 1);
    }
}

void tail_start(struct tail_state *tail, atomic_uint *count, pid_t thread_id, enum tail_events events)
{
    tail_stop_events(tail);
    tail->has_begun = false;
    if (atomic_exchange(&tail->thread_id, thread_id) == 0) {
        atomic_fetch_add(count, 1);
    }
    if (events != TAIL_POLLS) {
        atomic_fetch_add(waiting_count_of(thread_id), 1);
        tail->events = events;
    }
}

void tail_end(struct tail_state *tail, atomic_uint *count)
{
    tail_stop_events(tail);
    if (atomic_exchange(&tail->thread_id, 0) != 0) {
        atomic_fetch_sub(count, 1);
    }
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
