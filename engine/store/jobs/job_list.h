/* job_list.h - the unfinished jobs of a group, one by one. */
#ifndef WALRUS_STORE_JOB_LIST_H
#define WALRUS_STORE_JOB_LIST_H

#include <walrus/walrus_calls.h>

/* walrus_jobs_list(), arguments checked. */
enum walrus_code jobs_list(struct walrus_topic *topic, const char *group, const struct walrus_job_filter *filter,
                           int (*visit)(const struct walrus_job *job, void *context), void *context, uint64_t *next,
                           struct walrus_error *error);

/* As walrus_job_outcome(). */
enum walrus_code jobs_outcome(struct walrus_topic *topic, const char *group, uint64_t sequence,
                              struct walrus_ended_jobs *ended, struct walrus_error *error);

#endif
