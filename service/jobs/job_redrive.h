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
    /* Hears of the letters that have gone back. May be NULL. */
    void (*on_moved)(const char *target, uint64_t count, void *context);
    /* Hears of the letters that have to stay, and why. */
    void (*on_refusal)(struct walrus_run letters, const struct walrus_error *why, void *context);
    void *context;

    /* Each call adds to these, also if it then fails. */
    uint64_t chosen;
    uint64_t moved;
};

/* Redrives the chosen letters in `run`. It goes on after one that has to stay, and fails only if the log does. */
enum walrus_code job_redrive_run(struct job_redrive *redrive, struct walrus_run run, struct walrus_error *error);

#endif
