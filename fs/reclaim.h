/*
 * reclaim.h - gives back the memory that a busy moment has left behind.
 *
 * What was needed once is kept for the next time: workers (and what malloc caches for each), the buffers of requests,
 * the log's staging areas, notes on processes and topics that are gone, free pages in the middle of the heap. Together
 * they are many times what a mount at rest needs, and they fill slowly for hours. So a thread lets go of all that is
 * unused in the mount, every two seconds while requests come and once after the last; then it sleeps. The log and the
 * heap also serve the sockets, which that thread does not hear, so reclaim_log_memory() is separate. The rings see to
 * their own memory (uring_queue.c).
 */
#ifndef WALRUSFS_RECLAIM_H
#define WALRUSFS_RECLAIM_H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "fs/stale_nodes.h"

struct fs;
struct service;

/* Zero-initialised it does nothing. */
struct reclaim {
    atomic_bool listens; /* nothing was noted since the last round began: who takes this away posts `wake` */
    atomic_bool stopping;
    sem_t wake;
    struct fs *fs;
    bool has_thread;
    pthread_t thread;
    struct stale_nodes stale_nodes;
};

/* Tells the C library to keep little. While the process has one thread. */
void reclaim_tune_malloc(void);

/* Lets the C library keep and reuse blocks of the size of Raft entries. Call it before the node starts. */
void reclaim_tune_malloc_for_cluster(void);

/*
 * Frees the log's spare memory and trims the heap. Only the daemon's tick calls it, because the log drops its decoded
 * packs if nobody has read one between two calls.
 */
void reclaim_log_memory(struct service *log);

/* When the workers run, before the first request. Without a thread the memory stays. */
void reclaim_start(struct reclaim *reclaim, struct fs *fs);

/* Before the workers stop. reclaim_note() may still be called. */
void reclaim_stop(struct reclaim *reclaim);

/* Memory may have been used. Any thread; never waits. */
static inline void reclaim_note(struct reclaim *reclaim)
{
    if (atomic_load_explicit(&reclaim->listens, memory_order_relaxed) && atomic_exchange(&reclaim->listens, false)) {
        sem_post(&reclaim->wake);
    }
}

#endif
