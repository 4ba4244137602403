/* job_pager.h - gives the unfinished jobs of a group one at a time, with bounded memory. Not thread-safe. */
#ifndef WALRUS_SERVICE_JOB_PAGER_H
#define WALRUS_SERVICE_JOB_PAGER_H

#include "service/base/wire.h"
#include "service/core/service.h"

/* All zero: every job. */
struct job_filter {
    uint32_t states; /* enum walrus_job_state; 0: all */
    const char *key; /* NULL: any, or none */
};

/* Set the first four members and leave the others zero. What they point to is borrowed. */
struct job_pager {
    struct service_topic *topic;
    const char *group;
    struct job_filter filter;
    bool is_ordered; /* the group's setting */

    uint64_t next_page; /* its first sequence, or WALRUS_NO_JOB */
    struct buffer page; /* rows */
    struct wire_reader unread;
    struct first_job *firsts; /* a hash table of the first job of each key */
    size_t first_count;
    size_t first_capacity;
};

/* Sets job->state to 0 at the end. The job's slices are valid until the next call. A failed call may be repeated. */
enum walrus_code job_pager_next(struct job_pager *pager, struct service_job *job, struct walrus_error *error);

/* The memory that the pager holds now. */
size_t job_pager_bytes(const struct job_pager *pager);

/* Frees that memory. The pager then starts from the beginning. */
void job_pager_reset(struct job_pager *pager);

#endif
