/*
 * system_clock.h - how the monotonic clock relates to the system's other clocks.
 *
 * The kernel changes these differences only when the clock is set or the machine sleeps. Two readings of clocks are
 * never at the same moment, so each function repeats its last result while that fits. A time that is converted and
 * converted back is therefore exact.
 */
#ifndef WALRUS_BASE_SYSTEM_CLOCK_H
#define WALRUS_BASE_SYSTEM_CLOCK_H

#include <stdatomic.h>
#include <stdint.h>

/* The last results. Zero-initialize it. Thread-safe. */
struct system_clock {
    _Atomic uint64_t offset_ns, slept_ns;
};

/* What to add to a monotonic time, modulo 2^64, to get nanoseconds since the epoch. */
uint64_t system_clock_offset_ns(struct system_clock *clock);

/* Grows, modulo 2^64, by the time that the machine sleeps. The monotonic clock stands still meanwhile. */
uint64_t system_clock_slept_ns(struct system_clock *clock);

#endif
