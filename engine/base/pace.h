/*
 * pace.h - counts the entries that were read in the last 10 ms.
 *
 * Its clock stands still while a read waits for the disk. A fast reader therefore counts as fast on a slow disk too.
 */
#ifndef WALRUS_BASE_PACE_H
#define WALRUS_BASE_PACE_H

#include <stdint.h>

#include "base/clock.h"

#define PACE_TICKS 10U
#define PACE_TICK_NS 1000000U

struct pace {
    uint64_t tick_ns;   /* PACE_TICK_NS, except in tests */
    uint64_t waited_ns; /* the time that does not count */
    uint64_t now_ns;    /* this clock at the last update */
    uint64_t total;     /* of `counts` */
    uint64_t counts[PACE_TICKS];
};

static inline void pace_reset(struct pace *pace)
{
    *pace = (struct pace){.tick_ns = pace->tick_ns, .waited_ns = pace->waited_ns, .now_ns = pace->now_ns};
}

/* Forgets the entries that are too old, and returns the number of the others. */
static inline uint64_t pace_update(struct pace *pace)
{
    uint64_t tick = pace->now_ns / pace->tick_ns;
    pace->now_ns = clock_monotonic_ns() - pace->waited_ns;
    while (tick < pace->now_ns / pace->tick_ns && pace->total > 0) {
        uint64_t *count = &pace->counts[++tick % PACE_TICKS];
        pace->total -= *count;
        *count = 0;
    }
    return pace->total;
}

/* Leaves out the time since the last update, which was spent waiting for the disk. */
static inline void pace_skip_wait(struct pace *pace)
{
    pace->waited_ns = clock_monotonic_ns() - pace->now_ns;
}

/* Counts entries at the time of the last update. */
static inline void pace_count(struct pace *pace, uint64_t count)
{
    pace->counts[pace->now_ns / pace->tick_ns % PACE_TICKS] += count;
    pace->total += count;
}

#endif
