/* clock.h - the clocks and timed waits of the service, the daemon and the tools. */
#ifndef WALRUS_SERVICE_CLOCK_H
#define WALRUS_SERVICE_CLOCK_H

#include <pthread.h>
#include <stdint.h>
#include <time.h>

/* 0 if the clock does not exist, such as the CPU clock of a thread that has exited. */
static inline uint64_t clock_ns(clockid_t clock)
{
    struct timespec now = {0};
    (void)clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static inline uint64_t monotonic_ns(void)
{
    return clock_ns(CLOCK_MONOTONIC);
}

static inline uint64_t monotonic_ms(void)
{
    return monotonic_ns() / 1000000;
}

static inline uint64_t realtime_ns(void)
{
    return clock_ns(CLOCK_REALTIME);
}

static inline struct timespec timespec_of(uint64_t ns)
{
    return (struct timespec){.tv_sec = (time_t)(ns / 1000000000), .tv_nsec = (long)(ns % 1000000000)};
}

static inline struct timespec timespec_of_ms(uint64_t ms)
{
    return (struct timespec){.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000) * 1000000};
}

static inline void sleep_ms(uint64_t ms)
{
    const struct timespec duration = timespec_of_ms(ms);
    (void)nanosleep(&duration, NULL);
}

/* Waits for a signal on `condition`, or until monotonic_ms() reaches `end_ms`. Returns 0 or ETIMEDOUT. */
static inline int wait_until_ms(pthread_cond_t *condition, pthread_mutex_t *mutex, uint64_t end_ms)
{
    const struct timespec until = timespec_of_ms(end_ms);
    return pthread_cond_clockwait(condition, mutex, CLOCK_MONOTONIC, &until);
}

/* Waits for a signal on `condition`, or for `ms`. */
static inline void wait_ms(pthread_cond_t *condition, pthread_mutex_t *mutex, uint64_t ms)
{
    (void)wait_until_ms(condition, mutex, monotonic_ms() + ms);
}

#endif
