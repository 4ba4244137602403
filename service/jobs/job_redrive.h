/* job_redrive.h - gives the dead letters that an operator has chosen back to their groups. `error` may not be NULL. */
#ifndef WALRUS_SERVICE_JOB_REDRIVE_H
#define WALRUS_SERVICE_JOB_REDRIVE_H

#include "service/jobs/job_pager.h"

struct job_redrive {
    struct service *log;
    struct service_topic *topic;   /* the dead-letter topic */
    const char *group;             /* the letters that wait are the jobs of this group */
    struct service_cursor *cursor; /* a handle of that group on that topic */
    const char *key;               /* NULL: any, or none */
    const char *failed_in;         /* a group; NULL: any */
    const char *from;              /* the origin, which is then trusted; NULL: any that fits the topic's permissions */
    const char *to;                /* only with `from`; NULL: the origin */
    /* Hears of the letters that have gone back. May be NULL. */
    void (*on_moved)(const char *target, uint64_t count, void *context);
    /* Hears of the letters that have to stay, and why. */
    void (*on_refusal)(struct walrus_run letters, const struct walrus_error *why, void *context);
    /* Hears of each run in which no letter was chosen. May be NULL. */
    void (*on_empty_run)(struct walrus_run run, void *context);
    void *context;

    /* Each call adds to these, also if it then fails. */
    uint64_t chosen;
    uint64_t moved;
};

/*
 * Redrives the chosen letters in `runs`, which may have any order. Each topic gets its letters in that order. The call
 * goes on after a letter that has to stay, and fails only if the log does.
 */
enum walrus_code job_redrive_runs(struct job_redrive *redrive, const struct walrus_run *runs, size_t run_count,
                                  struct walrus_error *error);

#endif
