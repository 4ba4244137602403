/*
 * job_source.h - applies the command line's and the group's rules to a consumer that takes one job at a time,
 * and reports what happens to the entries. Falls back to the older calls if the daemon has no work queue.
 */
#ifndef WALRUS_TOOLS_JOB_SOURCE_H
#define WALRUS_TOOLS_JOB_SOURCE_H

#include <stdbool.h>
#include <stdint.h>

#include <walrus/walrus_lines.h>

#include "service/consumer/consumer.h"
#include "tools/cli/cli.h"
#include "tools/worker/delivery_time.h"
#include "tools/worker/queue_options.h"

struct job_source {
    const struct cli *cli;
    const char *name; /* of the topic as the command has it, which may stand for several partitions */
    const char *group;
    struct queue_options options; /* they override the group's settings */
    bool runs_jobs;               /* the caller enforces the job timeout itself */
    struct delivery_plan plan;    /* of such a caller; its timeout is ignored */
    bool takes_batches;
    bool joins_lines; /* as in struct consumer_rules */
    bool has_fail_on;
    bool has_backoff; /* --backoff overrides the group's */
    uint32_t backoff_ms;

    /* Set by job_source_begin(), job_source_use() and job_source_take(). */
    struct service *service;
    struct service_topic *topic;
    struct consumer *consumer;
    struct walrus_queue_settings rules; /* in force */
    uint64_t rules_ns;                  /* when the group's settings were read */
    uint64_t deadline_ns;               /* the log lets the last entry be held at least until then; 0: no limit */
    uint32_t group_backoff_ms;
    bool has_delay; /* for the entry that is settled next, if it is rejected */
    uint32_t delay_ms;
    char detail[WALRUS_DETAIL_MAX + 1]; /* for that entry, if it becomes a dead letter */
    bool has_caller;                    /* who gets the detail, too */
    uint64_t delayed_until_ns; /* by then, all entries that this source has delayed are due; on the monotonic clock */
    bool is_repeat;            /* the last attempt to settle timed out, and may have been applied since */
};

/* Call it for each connection to the log. */
void job_source_begin(struct job_source *source, struct service *service);

/* Selects the topic or partition for the calls below. The handles must outlive the source's use. */
void job_source_use(struct job_source *source, struct service_topic *topic, struct consumer *consumer);

/* True if `dead_letter` is the topic that is consumed, or one of its partitions. */
bool job_source_is_own(const struct job_source *source, const char *dead_letter);

/* Takes up to `most` consecutive entries. Reports entries that it moves to the dead-letter topic on the way. */
enum walrus_code job_source_take(struct job_source *source, uint32_t most, struct walrus_entries *entries,
                                 struct walrus_error *error);

/* What becomes of a single entry that has failed. CONSUMER_GIVE_BACK means that the worker must stop. */
static inline enum consumer_outcome job_source_outcome_of_failure(const struct job_source *source)
{
    if (source->rules.max_deliveries > 0)
        return CONSUMER_REJECT;
    return source->rules.dead_letter[0] != '\0' ? CONSUMER_DEAD_LETTER : CONSUMER_GIVE_BACK;
}

#define JOB_NAME_MAX 72

/* For notes: "entry 7", or "the batch of entries 7 to 9". Returns `text`. */
const char *job_name(struct walrus_run run, char text[JOB_NAME_MAX]);

/* How often the group has taken the held entry, this time included. 0 if that is not known. */
uint32_t job_source_deliveries(const struct job_source *source, uint64_t sequence);

/* True if one of the held entries was taken away, as by a cancel. False if that is not known, or its topic or group is
 * gone. */
bool job_source_has_lost(const struct job_source *source, struct walrus_run run);

/* For an entry whose move to the dead-letter topic has lacked space: lets it come again later. False if it cannot. */
bool job_source_postpone_letter(struct job_source *source, uint64_t sequence, const struct walrus_error *refusal);

/* Gives the held entry `timeout_ms` from now. An entry that was lost meanwhile is reported when it is settled. */
enum walrus_code job_source_extend(struct job_source *source, uint32_t timeout_ms, struct walrus_error *error);

/* The same for one of several. WALRUS_E_RANGE if it was lost. */
enum walrus_code job_source_extend_one(struct job_source *source, struct walrus_run run, uint32_t timeout_ms,
                                       struct walrus_error *error);

/* Acknowledges consecutive entries with one call. After false, settle each by itself, which reports what is wrong. */
bool job_source_acknowledge_run(struct job_source *source, uint64_t first, uint64_t count);

/* Acknowledges the entries and stores the results, or does neither. If one was lost, the others go back. */
enum walrus_code job_source_finish(struct job_source *source, struct walrus_run run,
                                   const struct walrus_result *results, size_t result_count, bool *is_lost,
                                   struct walrus_error *error);

/* Ends the hold. `why` says how a job failed, for the notes. An entry that was lost meanwhile is only reported.
 * The call may be repeated after a failure. */
enum walrus_code job_source_settle(struct job_source *source, struct walrus_run run, enum consumer_outcome outcome,
                                   const char *why, struct walrus_error *error);

#endif
