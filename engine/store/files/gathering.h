/*
 * gathering.h - on a slow disk, a sync first waits for the callers that the last one has answered.
 *
 * Those callers are usually about to come again. If the next sync began at once, they would split into two halves that
 * take turns, and each would wait for two syncs. On a fast disk the wait costs more than it saves, so there is none.
 */
#ifndef WALRUS_STORE_GATHERING_H
#define WALRUS_STORE_GATHERING_H

#include <stdatomic.h>
#include <stdint.h>

/* Zero-initialise. */
struct gathering {
    _Atomic uint64_t arrived; /* callers so far */
    /* Only the thread that syncs uses the rest. */
    uint64_t served;   /* `arrived` when the last sync began */
    uint64_t answered; /* by that sync */
    uint64_t expected; /* `arrived` once those are back */
    uint64_t began_ns, ended_ns;
    uint64_t sync_ns; /* the shorter of the last two syncs, so that one stall does not make a disk slow */
    unsigned rest;    /* so many syncs do not wait, because the last wait was in vain */
};

/* A caller needs the next sync. */
static inline void gathering_arrive(struct gathering *gathering)
{
    atomic_fetch_add_explicit(&gathering->arrived, 1, memory_order_relaxed);
}

/* Call these before and after each sync. The first sleeps for at most the time of one sync. */
void gathering_begin(struct gathering *gathering);
void gathering_end(struct gathering *gathering);

#endif
