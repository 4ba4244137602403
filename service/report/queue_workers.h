/* queue_workers.h - the workers of a queue, over all partitions of its topic. Not thread-safe. */
#ifndef WALRUS_SERVICE_QUEUE_WORKERS_H
#define WALRUS_SERVICE_QUEUE_WORKERS_H

#include "service/core/service.h"

/* Zero-initialize it, and end it with queue_workers_free(). */
struct queue_workers {
    struct queue_worker {
        struct service_worker_report report; /* the sum of its partitions */
        uint32_t held_partition;             /* of report.first_held */
        uint32_t last_partition;             /* that has had it */
    } * items;
    size_t count;
    size_t capacity;
};

/* A process with a handle in each partition is one worker. */
enum walrus_code queue_workers_read(struct queue_workers *workers, struct service *log, const char *topic,
                                    const char *group, struct walrus_error *error);

void queue_workers_free(struct queue_workers *workers);

#endif
