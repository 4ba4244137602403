/*
 * holder.h - takes one entry at a time and holds it until it is settled, under the rules of the command line and the
 * group. Falls back to the older calls if the daemon has no work queue. Not thread-safe.
 */
#ifndef WALRUS_TOOLS_HOLDER_H
#define WALRUS_TOOLS_HOLDER_H

#include <stdbool.h>
#include <stdint.h>

#include "service/core/service.h"
#include "tools/cli/cli.h"
#include "tools/queue/queue_options.h"

enum outcome {
    OUTCOME_DONE,        /* acknowledge the entry */
    OUTCOME_FAILED,      /* give it back, or move it to the dead-letter topic if it has reached the limit */
    OUTCOME_DEAD,        /* move it to the dead-letter topic now */
    OUTCOME_ABANDONED,   /* give it back; the delivery counts */
    OUTCOME_INTERRUPTED, /* give it back; the delivery does not count */
};

struct holder {
    const struct cli *cli;
    const char *group;
    struct queue_options options; /* they override the group's settings */
    bool runs_jobs;               /* the caller enforces the job timeout itself */

    /* Set by holder_begin() and holder_take(). */
    struct service *service;
    struct service_topic *topic;
    struct service_cursor *cursor;
    struct walrus_queue_settings rules; /* in force */
    uint64_t rules_ns;                  /* when the group's settings were read */
    bool old_daemon;
};

/* The handles must outlive the holder's use. */
void holder_begin(struct holder *holder, struct service *service, struct service_topic *topic,
                  struct service_cursor *cursor);

/* Takes the next entry, if there is one. Reports entries that it moves to the dead-letter topic on the way. */
enum walrus_code holder_take(struct holder *holder, struct walrus_entries *entries, struct walrus_error *error);

/* How often the group has taken the held entry, this time included. 0 if that is not known. */
uint32_t holder_deliveries(const struct holder *holder, uint64_t sequence);

/* Ends the hold. `why` says how a job failed, for the notes. An entry that was lost meanwhile is only reported. */
enum walrus_code holder_settle(struct holder *holder, const struct walrus_entry *entry, enum outcome outcome,
                               const char *why, struct walrus_error *error);

#endif
