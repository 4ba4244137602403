/*
 * flusher.h - the log's thread that syncs what topics with the policy "every N ms" have written, each interval. One
 * interval serves all: the shortest. The thread is made with the first such write, and sleeps while there is none.
 */
#ifndef WALRUS_STORE_FLUSHER_H
#define WALRUS_STORE_FLUSHER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "base/thread.h"
#include "store/files/catalog.h"
#include "store/files/segment_set.h"

struct flusher {
    struct catalog *catalog;
    struct segment_set *segments;
    bool open;        /* between flusher_start() and flusher_stop(); constant while others are there */
    _Atomic bool due; /* something was written since the last round */
    struct worker_thread worker;
    /* its lock */
    uint32_t interval_ms; /* the shortest that the log or a topic asks for */
};

/* A topic wants syncs at this interval. Before or after the start. */
void flusher_note_interval(struct flusher *flusher, uint32_t interval_ms);

void flusher_start(struct flusher *flusher, struct catalog *catalog, struct segment_set *segments,
                   struct walrus_sync_policy sync);
/* Does not sync what is outstanding: closing does. */
void flusher_stop(struct flusher *flusher);

/* The first write of an interval. Where no thread can be made, syncs itself. */
void flusher_wake(struct flusher *flusher);

/* A topic with the policy "every N ms" was written. For callers that hold no lock. */
static inline void flusher_note_write(struct flusher *flusher)
{
    if (!atomic_load_explicit(&flusher->due, memory_order_relaxed))
        flusher_wake(flusher);
}

#endif
