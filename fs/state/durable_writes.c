#include "fs/state/durable_writes.h"

#include <assert.h>
#include <sched.h>
#include <stddef.h>

#include "fs/transport/request.h"

static struct request *take_all(struct durable_queue *queue)
{
    pthread_mutex_lock(&queue->mutex);
    struct request *first = queue->first;
    queue->first = NULL;
    queue->last = NULL;
    if (first == NULL) {
        queue->is_served = false;
    }
    pthread_mutex_unlock(&queue->mutex);
    return first;
}

static void serve(struct work *work)
{
    struct durable_queue *queue = (struct durable_queue *)((char *)work - offsetof(struct durable_queue, work));
    struct request *request;
    unsigned answered = 0;
    while ((request = take_all(queue)) != NULL) {
        /* Those whom the last sync answered are about to write again, and one of them, faster than the others, is here:
         * let them come along, rather than syncing for one and having all others wait for the next. */
        if (answered > 1) {
            sched_yield();
        }
        answered = 0;
        while (request != NULL) {
            struct request *next = request->next;
            request_set_current(request);
            request->complete(request);
            if (request_current() != NULL) {
                request_set_current(NULL);
                request_release(request);
            }
            request = next;
            answered++;
        }
    }
}

void durable_writes_init(struct durable_writes *writes, struct workers *workers)
{
    writes->workers = workers;
    for (unsigned i = 0; i < DURABLE_QUEUES; i++) {
        writes->queues[i] = (struct durable_queue){.work.run = serve};
        pthread_mutex_init(&writes->queues[i].mutex, NULL);
    }
}

void durable_writes_fini(struct durable_writes *writes)
{
    for (unsigned i = 0; i < DURABLE_QUEUES; i++) {
        pthread_mutex_destroy(&writes->queues[i].mutex);
    }
}

void durable_writes_add(struct durable_writes *writes, uint64_t topic_id, struct request *request)
{
    struct durable_queue *queue = &writes->queues[topic_id % DURABLE_QUEUES];
    assert(request->complete != NULL);
    request_leave();
    request->next = NULL;
    pthread_mutex_lock(&queue->mutex);
    if (queue->last != NULL) {
        queue->last->next = request;
    } else {
        queue->first = request;
    }
    queue->last = request;
    bool serve_it = !queue->is_served;
    queue->is_served = true;
    pthread_mutex_unlock(&queue->mutex);
    if (serve_it) {
        workers_submit(writes->workers, &queue->work);
    }
}
