/* clock.h - times and timed waits for the servers. */
#ifndef WALRUS_SERVICE_NET_CLOCK_H
#define WALRUS_SERVICE_NET_CLOCK_H

#include <pthread.h>
#include <stdint.h>
#include <time.h>

static inline uint64_t monotonic_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static inline uint64_t realtime_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static inline void sleep_ms(uint64_t ms)
{
    (void)nanosleep(&(struct timespec){.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000) * 1000000}, NULL);
}

/* Waits for a signal on `condition`, or for `ms`. */
static inline void wait_ms(pthread_cond_t *condition, pthread_mutex_t *mutex, uint64_t ms)
{
    uint64_t end = monotonic_ms() + ms;
    const struct timespec until = {.tv_sec = (time_t)(end / 1000), .tv_nsec = (long)(end % 1000) * 1000000};
    (void)pthread_cond_clockwait(condition, mutex, CLOCK_MONOTONIC, &until);
}

#endif
