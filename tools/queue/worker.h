/*
 * worker.h - runs a command for each entry, several side by side, and decides what becomes of the entries.
 *
 * A job has a slot from its take until it is settled. Each attempt runs on the slot's own thread (job_runner.h).
 * Everything else, and every call of the log, happens on the one thread that makes the calls below.
 */
#ifndef WALRUS_TOOLS_WORKER_H
#define WALRUS_TOOLS_WORKER_H

#include "tools/queue/job_blame.h"
#include "tools/queue/job_environment.h"
#include "tools/queue/job_runner.h"
#include "tools/queue/job_source.h"

#define WORKER_JOBS_MAX JOB_GUARD_RECORDS_MAX
#define WORKER_FILES_PER_JOB 4U

/* Where an entry was taken. All of it must outlive the job. */
struct job_origin {
    struct job_source *source;
    struct service_topic *topic;
    struct consumer *consumer;
    const struct entry_printer *printer;
    const char *subject; /* for cli_set_subject() */
};

enum slot_state { SLOT_FREE, SLOT_RUNNING, SLOT_PAUSED, SLOT_DONE };

struct worker_slot {
    enum slot_state state;
    struct job_origin origin;
    struct walrus_entries entries; /* has one entry */
    uint32_t deliveries;
    uint64_t timeout_ns;
    uint64_t deadline_ns; /* the log lets us hold the job at least until then; 0: no limit */
    uint64_t attempt;
    uint64_t pause_ns;    /* before the next retry */
    uint64_t retry_at_ns; /* SLOT_PAUSED */
    uint64_t held_ns;     /* when the job was last known to be ours */
    struct job_runner runner;
    struct job_environment environment;
    struct buffer argument; /* for {} */
    char **arguments;

    /* SLOT_DONE */
    enum consumer_outcome outcome;
    char why[JOB_WHY_MAX]; /* how the job failed */
    bool cut_off;          /* it did not finish because the daemon was lost, or the job was taken away */
    bool was_taken_away;   /* while its command ran */
    bool stops_worker;     /* with an error */
};

/* Set the first group of members, and zero the rest. */
struct worker {
    const struct cli *cli;
    struct job_command command;
    unsigned job_count;  /* that may run side by side */
    uint64_t retries;    /* after the first attempt */
    uint64_t backoff_ns; /* before the first retry; it doubles for each further one, up to a minute */
    enum job_input_kind input_kind;
    struct job_limits limits;

    struct worker_slot *slots;
    unsigned slot_count; /* the slots beyond job_count are for successes that wait to be settled */
    unsigned busy_count; /* slots that are not free */
    int ended_fd;        /* the runners' eventfd */
    struct job_guard guard;
};

/* Returns 0 or an errno. */
int worker_open(struct worker *worker);
void worker_close(struct worker *worker);

bool worker_has_room(const struct worker *worker);

/* The slots that are done, and whose job is to be acknowledged. */
unsigned worker_count_successes(const struct worker *worker);

/*
 * Starts the job for the entry that was just taken, and leaves other `entries` in their place. The command reads the
 * entry, as the printer prints it, from its standard input. The worker must have room.
 * Returns true if it has ended an earlier run of the same job, whose slot is then free without being settled.
 */
bool worker_start(struct worker *worker, const struct job_origin *origin, struct walrus_entries *entries);

/* Waits up to `ms` for an attempt to end. Then starts the retries that are due, and ends the commands of lost jobs. */
void worker_wait(struct worker *worker, int ms);

/* Points the job's source, and the subject of notes, to the slot's topic. */
void worker_select(const struct worker_slot *slot);

/* Call it for a slot that is done, once its entry is settled. */
void worker_free_slot(struct worker *worker, struct worker_slot *slot);

/* Reaps the children that are no jobs. A container's first process inherits all orphans. */
void worker_reap(struct worker *worker);

/* Call it when no slot is busy, before closing the log. */
void worker_leave_log(struct worker *worker);

#endif
