#include "service/report/queue_workers.h"

#include <stdlib.h>
#include <string.h>

#include "service/base/array.h"
#include "service/partitions/partitions.h"

struct adding {
    struct queue_workers *workers;
    uint32_t partition;
    size_t known_count; /* from earlier partitions */
    bool has_failed;
};

static struct queue_worker *find_in_earlier(const struct adding *adding, const struct service_worker *process)
{
    for (size_t i = 0; i < adding->known_count; i++) {
        struct queue_worker *worker = &adding->workers->items[i];

        if (worker->last_partition != adding->partition && worker->report.worker.pid == process->pid &&
            strcmp(worker->report.worker.machine, process->machine) == 0)
            return worker;
    }
    return NULL;
}

static void add_worker(const struct service_worker_report *report, void *context)
{
    struct adding *adding = context;
    struct queue_workers *workers = adding->workers;
    struct queue_worker *worker = find_in_earlier(adding, &report->worker);

    if (worker == NULL) {
        adding->has_failed |= !ARRAY_RESERVE(&workers->items, &workers->capacity, workers->count + 1);
        if (!adding->has_failed)
            workers->items[workers->count++] = (struct queue_worker){*report, adding->partition, adding->partition};
        return;
    }
    if (report->held_entries > 0 && report->held_ns >= worker->report.held_ns) {
        worker->report.held_ns = report->held_ns;
        worker->report.first_held = report->first_held;
        worker->held_partition = adding->partition;
    }
    worker->report.held_entries += report->held_entries;
    worker->report.is_busy |= report->is_busy;
    worker->last_partition = adding->partition;
}

static enum walrus_code add_partition(struct queue_workers *workers, struct service *log, const char *topic,
                                      uint32_t partition, const char *group, struct walrus_error *error)
{
    struct adding adding = {.workers = workers, .partition = partition, .known_count = workers->count};
    struct service_topic *handle = NULL;
    enum walrus_code code = service_topic_open(log, topic, 0, NULL, &handle, error);

    if (code == WALRUS_OK)
        code = service_workers_list(handle, group, add_worker, &adding, error);
    service_topic_close(handle);
    if (code == WALRUS_E_NOT_FOUND || code == WALRUS_E_DELETED)
        return WALRUS_OK;
    return adding.has_failed ? service_fail_memory(error, "list the workers") : code;
}

enum walrus_code queue_workers_read(struct queue_workers *workers, struct service *log, const char *topic,
                                    const char *group, struct walrus_error *error)
{
    char name[WALRUS_NAME_MAX + 1];
    struct partitions found;
    enum walrus_code code = partitions_find(log, topic, &found, error);

    for (uint32_t i = 0; code == WALRUS_OK && i < found.count; i++)
        code = add_partition(workers, log, partitions_name(&found, i, name), i, group, error);
    return code;
}

void queue_workers_free(struct queue_workers *workers)
{
    free(workers->items);
    *workers = (struct queue_workers){0};
}
