/*
 * marker.h - the log's thread that writes a clean mark after so many bytes of new blocks, so that the work of a
 * recovery stays bounded however long the log is open.
 *
 * It waits for its own syncs and for nobody else. An append waits for it while one topic's end is noted; and when it is
 * far behind, since a writer that is faster than the disk would leave it behind for ever.
 * The thread is made when the first mark is due: most openings of a log never come to that.
 */
#ifndef WALRUS_STORE_MARKER_H
#define WALRUS_STORE_MARKER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "base/thread.h"
#include "base/wait_word.h"

struct walrus_log;

/* What an open after a kill spends on a block beside reading it, as bytes: many small ones take as long as few large.
 */
#define MARKER_BLOCK_BYTES (16u << 10)

/* So many times threshold_bytes may come while one mark is written. At 1, bursts of batches were half as fast. */
#define MARKER_BEHIND_MAX 4u

struct marker {
    struct walrus_log *log;
    void (*write_mark)(struct walrus_log *log);
    unsigned births;            /* lock_file_births at the open */
    uint64_t threshold_bytes;   /* 0: never */
    _Atomic uint64_t new_bytes; /* of blocks made since the last mark, as marker_note_growth() counts them */
    _Atomic bool due;
    _Atomic bool writing; /* the thread is at a mark */
    struct wait_word caught_up;
    bool by_callers; /* constant: no threads (io.h) */
    struct worker_thread worker;
    /* its lock */
    bool started; /* by marker_start() */
};

void marker_init(struct marker *marker, struct walrus_log *log, void (*write_mark)(struct walrus_log *log),
                 uint64_t threshold_bytes, bool no_threads);
/* The log is whole: marks may be written from here on. */
void marker_start(struct marker *marker);
void marker_stop(struct marker *marker);
void marker_fini(struct marker *marker);

/* Blocks were made: `bytes` in all, and MARKER_BLOCK_BYTES for each. Takes no lock but its own. */
void marker_note_growth(struct marker *marker, uint64_t bytes);

/* Before an append, with no lock held: waits while the marker is far behind, or with WALRUS_NONBLOCK says that it
 * would. */
enum walrus_code marker_await(struct marker *marker, unsigned flags, struct walrus_error *error);

/* Where there are no threads: writes the mark that is due. For callers that hold no lock. */
void marker_work(struct marker *marker);
static inline void marker_poll(struct marker *marker)
{
    if (marker->by_callers && atomic_load_explicit(&marker->due, memory_order_relaxed))
        marker_work(marker);
}

#endif
