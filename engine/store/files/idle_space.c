#include "store/files/idle_space.h"

#include "base/bytes.h"
#include "base/clock.h"

struct look {
    struct segment_set *set;
    uint64_t now_ns;
    uint64_t next_ns;
};

static bool note_leftovers(struct segment *segment, void *context)
{
    struct look *look = context;

    if (segment_has_leftovers(segment))
        look->next_ns = segment->idle_at_ns = look->now_ns + look->set->idle_ns;
    return true;
}

bool idle_space_note_leftovers(struct segment_set *set)
{
    struct look look = {set, clock_monotonic_ns(), UINT64_MAX};

    segment_set_each(set, note_leftovers, &look);
    return look.next_ns != UINT64_MAX;
}

/* Stops after one file, because every new block of the log waits for the set's lock meanwhile. */
static bool give_back_if_idle(struct segment *segment, void *context)
{
    struct look *look = context;

    if (segment->idle_at_ns == 0)
        return true;
    if (segment->idle_at_ns > look->now_ns) {
        look->next_ns = min_u64(look->next_ns, segment->idle_at_ns);
        return true;
    }
    segment->idle_at_ns = 0;
    segment_unreserve_locked(look->set, segment);
    return false;
}

uint64_t idle_space_give_back(struct segment_set *set, uint64_t now_ns)
{
    for (;;) {
        struct look look = {set, now_ns, UINT64_MAX};

        if (segment_set_each(set, give_back_if_idle, &look))
            return look.next_ns;
    }
}
