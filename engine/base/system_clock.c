#include "base/system_clock.h"

#include <stdbool.h>

#include "base/clock.h"

#define SLACK_NS INT64_C(1000000)
#define MEASURE_TRIES 8U

static uint64_t read_clock_ns(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000000U + (uint64_t)now.tv_nsec;
}

static bool is_near(uint64_t one_ns, uint64_t other_ns)
{
    int64_t distance_ns = (int64_t)(one_ns - other_ns);
    return distance_ns > -SLACK_NS && distance_ns < SLACK_NS;
}

static uint64_t difference_ns(clockid_t clock, _Atomic uint64_t *known)
{
    for (unsigned tries = 1;; tries++) {
        uint64_t known_ns = atomic_load(known);
        uint64_t before_ns = clock_monotonic_ns();
        uint64_t measured_ns = read_clock_ns(clock) - before_ns;
        if (is_near(measured_ns, known_ns))
            return known_ns;
        /* If the thread has lost the CPU between the two readings, the measurement is too high. */
        bool is_prompt = clock_monotonic_ns() - before_ns < SLACK_NS / 2;
        if ((is_prompt || tries >= MEASURE_TRIES) && atomic_compare_exchange_strong(known, &known_ns, measured_ns))
            return measured_ns;
    }
}

uint64_t system_clock_offset_ns(struct system_clock *clock)
{
    return difference_ns(CLOCK_REALTIME, &clock->offset_ns);
}

uint64_t system_clock_slept_ns(struct system_clock *clock)
{
    return difference_ns(CLOCK_BOOTTIME, &clock->slept_ns);
}
