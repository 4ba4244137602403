/*
 * jitter.c - preloaded, it has threads pause before they take a mutex, as a crowded machine does once in a long while.
 * What another thread can do between two critical sections then happens in minutes.
 *
 * The first thread, which in a test makes the calls, pauses seldom: it is to overtake those that work behind it.
 * There is no seed: the scheduler has the last word, so no run repeats.
 */
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define ONE_IN 8
#define FIRST_THREAD_ONE_IN 200
#define PAUSE_MAX_US 600

int pthread_mutex_lock(pthread_mutex_t *mutex)
{
    static _Thread_local int (*lock)(pthread_mutex_t *);
    static _Thread_local unsigned state;
    static _Thread_local int one_in;
    int errno_before = errno;
    if (!lock) {
        struct timespec now;
        clock_gettime(CLOCK_MONOTONIC, &now);
        state = (unsigned)now.tv_nsec;
        one_in = gettid() == getpid() ? FIRST_THREAD_ONE_IN : ONE_IN;
        lock = dlsym(RTLD_NEXT, "pthread_mutex_lock");
    }
    if (rand_r(&state) % one_in == 0)
        usleep((useconds_t)(rand_r(&state) % PAUSE_MAX_US));
    errno = errno_before;
    return lock(mutex);
}
