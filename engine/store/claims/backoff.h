/* backoff.h - how long a job waits before its next delivery. */
#ifndef WALRUS_STORE_BACKOFF_H
#define WALRUS_STORE_BACKOFF_H

#include <stdint.h>

#include "base/bytes.h"
#include "base/random.h"

#define BACKOFF_DOUBLINGS_MAX 6U
#define NS_PER_MS UINT64_C(1000000)

/* As walrus_backoff_delay_ms(). Replicas must agree on the result, so the formula never changes. */
static inline uint32_t backoff_delay_ms(uint32_t backoff_ms, uint32_t deliveries, uint64_t seed)
{
    uint64_t delay_ms = (uint64_t)backoff_ms << min_u64(deliveries > 0 ? deliveries - 1 : 0, BACKOFF_DOUBLINGS_MAX);
    return (uint32_t)min_u64(delay_ms + random_mix(seed) % (delay_ms / 4 + 1), UINT32_MAX);
}

/* When a job is due that was given back at `now_ns`. */
static inline uint64_t backoff_due_ns(uint32_t backoff_ms, uint32_t deliveries, uint64_t now_ns)
{
    return now_ns + backoff_delay_ms(backoff_ms, deliveries, now_ns) * NS_PER_MS;
}

#endif
