/* watched_thread.h - tells a test that another thread has reached a call, and either sleeps in it or has returned. */
#ifndef WALRUS_TESTS_SERVICE_WATCHED_THREAD_H
#define WALRUS_TESTS_SERVICE_WATCHED_THREAD_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct watched_thread {
    _Atomic pid_t id;
    atomic_bool has_returned; /* the thread sets this after the call */
};

/* The thread calls this just before the call. */
static inline void watched_thread_enter(struct watched_thread *thread)
{
    thread->id = gettid();
}

static inline bool watched_thread_sleeps_or_has_returned(const struct watched_thread *thread)
{
    char text[256];
    bool sleeps = false;
    (void)snprintf(text, sizeof text, "/proc/self/task/%d/status", (int)thread->id);
    FILE *status = fopen(text, "re");
    if (status != NULL) {
        while (!sleeps && fgets(text, sizeof text, status) != NULL)
            sleeps = strcmp(text, "State:\tS (sleeping)\n") == 0;
        (void)fclose(status);
    }
    return sleeps || thread->has_returned;
}

#endif
