/*
 * durable_writes.h - writes that are answered when they are durable. They are written where their requests came in
 * (service_append_start()) and wait here; one worker for each topic completes them, one after another. The first waits
 * for a sync, the others that were written before it began find that they are durable: so one thread wakes up for a
 * sync, and not one for each writer. The `ack` of a job takes the same way (held_entries.c).
 */
#ifndef WALRUSFS_DURABLE_WRITES_H
#define WALRUSFS_DURABLE_WRITES_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "fs/process/workers.h"

struct request;

#define DURABLE_QUEUES 64u

struct durable_queue {
    pthread_mutex_t mutex; /* guards all below; a leaf */
    struct request *first;
    struct request *last;
    bool is_served;   /* a worker is at it, or will be */
    struct work work; /* in the queue of workers, while is_served */
};

struct durable_writes {
    struct workers *workers;
    struct durable_queue queues[DURABLE_QUEUES]; /* by topic; those that share one wait for each other, too */
};

void durable_writes_init(struct durable_writes *writes, struct workers *workers);

/* None may wait any more. */
void durable_writes_fini(struct durable_writes *writes);

/*
 * Takes the request that this thread is processing: a worker calls request->complete, which answers, parks or defers it
 * as a handler does.
 */
void durable_writes_add(struct durable_writes *writes, uint64_t topic_id, struct request *request);

#endif
