/* job_list.h - the unfinished jobs of a group, one by one. */
#ifndef WALRUS_STORE_JOB_LIST_H
#define WALRUS_STORE_JOB_LIST_H

#include <walrus/walrus_jobs.h>

/* walrus_jobs_list(), arguments checked. */
enum walrus_code jobs_list(struct walrus_topic *topic, const char *group, const struct walrus_job_filter *filter,
                           int (*visit)(const struct walrus_job *job, void *context), void *context, uint64_t *next,
                           struct walrus_error *error);

#endif
