/* status_queues.h - the queues of the status page: their order, their notes, and what their rows show. */
#ifndef WALRUSFS_STATUS_QUEUES_H
#define WALRUSFS_STATUS_QUEUES_H

#include "service/report/topic_report.h"

constexpr size_t JOBS_OF_ROW_MAX = 3;

struct queue_row {
    const char *topic;
    uint64_t consumed;
    struct group_report group;

    /* status_queues_complete() sets the rest. */
    struct queue_note {
        bool is_shown;        /* the row needs attention, and no other row's note has the same cause */
        uint32_t topic_count; /* more than 1 only if the cause is the group's */
        uint64_t lag;         /* of all rows with that cause */
        uint64_t lag_ns;
    } note;
    char *limit; /* that holds its jobs back, as NAME=VALUE; or null */
    struct job_progress {
        uint64_t sequence;
        uint32_t partition; /* UINT32_MAX in a plain topic */
        uint32_t percent;
    } jobs[JOBS_OF_ROW_MAX];
    size_t job_count;
};

/* Puts the most urgent first. It may wait for other nodes, and leaves out what it cannot find out. */
void status_queues_complete(struct service *log, struct queue_row *rows, size_t count);

/* Frees the array too. */
void status_queues_free(struct queue_row *rows, size_t count);

/* Each command begins with `program`. Null without memory. */
json_t *status_queue_json(const struct queue_row *row, const char *program);
json_t *status_queue_note_json(const struct queue_row *row, const char *program);

#endif
