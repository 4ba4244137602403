/* job_steer.h - cancels or reschedules the jobs that an operator has chosen. `error` may not be NULL. */
#ifndef WALRUS_SERVICE_JOB_STEER_H
#define WALRUS_SERVICE_JOB_STEER_H

#include "service/jobs/job_pager.h"

enum job_action { JOB_CANCEL, JOB_RUN };

struct job_steering {
    struct service_topic *topic;
    const char *group;
    struct service_cursor *cursor; /* a handle of that group on that topic */
    enum job_action action;
    uint64_t due_ns;  /* for JOB_RUN; 0: now */
    uint64_t changed; /* each call adds the jobs that it has changed, also if it then fails */
};

/* WALRUS_E_RANGE if the sequence is no unfinished job, and WALRUS_E_BUSY for JOB_RUN on a held job. */
enum walrus_code job_steer_one(struct job_steering *steering, uint64_t sequence, struct walrus_error *error);

/* Changes the jobs that match. With a filter it works in pieces, so a failure can leave later jobs unchanged. */
enum walrus_code job_steer_matching(struct job_steering *steering, const struct job_filter *filter, bool is_ordered,
                                    struct walrus_error *error);

/* Whether a worker that gives a job back for so long needs this warning. */
bool job_outlasts_age_limit(struct service_topic *topic, uint32_t delay_ms);

#define JOB_AGE_LIMIT_WARNING                                                                                          \
    "the topic's age limit ends before the job is due, so it may never run; raise that retention"

#endif
