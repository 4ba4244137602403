/*
 * delivery_time.h - how long the log lets a worker with a command hold a job.
 *
 * The worker ends a slow command itself, before anybody else can get the job. The log's deadline is for a worker that
 * is frozen, so it comes after all that a working one may do in one delivery.
 */
#ifndef WALRUS_TOOLS_DELIVERY_TIME_H
#define WALRUS_TOOLS_DELIVERY_TIME_H

#include <stdint.h>

#define DELIVERY_GRACE_MS 10000U /* for starting commands and for the answer, on a busy machine */
#define DELIVERY_LATE_MS 4000U   /* an attempt that would leave more of the grace used up needs a later deadline */
#define DELIVERY_GUARD_MS 4000U  /* what the guard of a frozen worker needs of the grace */
#define RETRY_PAUSE_MOST_NS UINT64_C(60000000000)

struct delivery_plan {
    uint32_t timeout_ms;    /* of each attempt; 0: none */
    uint64_t kill_after_ns; /* from the timeout's SIGTERM to SIGKILL */
    uint64_t retries;
    uint64_t backoff_ns; /* the pause before the first retry */
};

/* The pause before a retry, given the one before the previous retry. */
static inline uint64_t retry_pause_after(uint64_t pause_ns)
{
    return pause_ns < RETRY_PAUSE_MOST_NS / 2 ? pause_ns * 2 : RETRY_PAUSE_MOST_NS;
}

/* The job timeout for the take. 0 if there is none, or if the delivery can take longer than the log can count. */
static inline uint32_t delivery_time_ms(const struct delivery_plan *plan)
{
    const uint64_t ns_per_ms = 1000000;
    uint64_t attempt_ms = plan->timeout_ms + plan->kill_after_ns / ns_per_ms;
    uint64_t total_ms = attempt_ms + DELIVERY_GRACE_MS;
    uint64_t pause_ns = plan->backoff_ns;
    uint64_t retries = plan->retries;

    if (plan->timeout_ms == 0 || retries > UINT32_MAX)
        return 0;
    attempt_ms += 1000; /* each retry starts and ends processes too */
    for (; retries > 0 && pause_ns != retry_pause_after(pause_ns); retries--) {
        total_ms += pause_ns / ns_per_ms + attempt_ms;
        pause_ns = retry_pause_after(pause_ns);
    }
    if (total_ms > UINT32_MAX || retries > (UINT32_MAX - total_ms) / (pause_ns / ns_per_ms + attempt_ms))
        return 0;
    return (uint32_t)(total_ms + retries * (pause_ns / ns_per_ms + attempt_ms));
}

#endif
