/*
 * worker.h - runs a command for each entry or batch, several side by side, and decides what becomes of the entries.
 *
 * A job has a slot from its take until it is settled. Each attempt runs on the slot's own thread (job_runner.h).
 * Everything else, and every call of the log, happens on the one thread that makes the calls below.
 */
#ifndef WALRUS_TOOLS_WORKER_H
#define WALRUS_TOOLS_WORKER_H

#include "tools/worker/job_blame.h"
#include "tools/worker/job_environment.h"
#include "tools/worker/job_runner.h"
#include "tools/worker/job_source.h"

#define WORKER_JOBS_MAX JOB_GUARD_RECORDS_MAX
#define WORKER_FILES_PER_JOB 6U /* and two more if the output is collected */

/* Each failure halves the batches, until the entry at fault is alone. Each success beyond it doubles them again. */
struct batch_search {
    uint32_t most; /* entries in a batch; 0 if they have their full size */
    uint64_t end;  /* of the batch that has failed last */
};

/* Where an entry was taken. All of it must outlive the job. */
struct job_origin {
    struct job_source *source;
    struct service_topic *topic;
    struct consumer *consumer;
    const struct entry_printer *printer;
    const char *subject; /* for cli_set_subject() */
    struct batch_search *search;
    bool is_empty;           /* the command gets none of the entries */
    struct job_input *input; /* if not NULL, the first attempt takes this over, and only the first entry is needed */
};

enum slot_state { SLOT_FREE, SLOT_RUNNING, SLOT_PAUSED, SLOT_DONE };

struct worker_slot {
    enum slot_state state;
    struct job_origin origin;
    struct walrus_entries entries; /* consecutive ones; one without --batch */
    char name[JOB_NAME_MAX];
    bool is_call; /* the command's output is the answer that a caller waits for */
    uint32_t deliveries;
    uint64_t timeout_ns;
    uint64_t deadline_ns; /* the log lets us hold the job at least until then; 0: no limit */
    uint64_t attempt;
    uint64_t started_ns;  /* of that attempt */
    uint64_t pause_ns;    /* before the next retry */
    uint64_t retry_at_ns; /* SLOT_PAUSED */
    uint64_t held_ns;     /* when the job was last known to be ours */
    struct job_runner runner;
    struct job_environment environment;
    struct buffer argument; /* for the placeholders or $1; empty if there is none */
    char **arguments;

    /* SLOT_DONE */
    enum consumer_outcome outcome;
    char why[JOB_WHY_MAX]; /* how the job failed */
    bool cut_off;          /* it did not finish because the daemon was lost, or the job was taken away */
    bool was_taken_away;   /* while its command ran */
    bool is_split;         /* it is a batch that has failed, and comes again in smaller ones */
    bool is_stored;        /* its results are known to be stored */
    bool stops_worker;     /* with an error */
};

/* Set the first group of members, and zero the rest. */
struct worker {
    const struct cli *cli;
    struct job_command command;
    unsigned job_count;     /* that may run side by side */
    uint32_t batch_entries; /* of --batch, or 0; a pipe changes it between jobs */
    bool collects_output;
    bool must_read;      /* even a single entry stays unfinished if the command has read none of it */
    bool fails_on[256];  /* the exit codes of --fail-on */
    uint64_t retries;    /* after the first attempt */
    uint64_t backoff_ns; /* before the first retry; it doubles for each further one, up to a minute */
    enum job_input_kind input_kind;
    struct job_limits limits;
    const struct walrus_slice *state; /* each attempt gets it as a file (state_file.h); or NULL */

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

/* The entries in the slots that are not free. */
uint64_t worker_count_entries(const struct worker *worker);

/* The slots that are done, and whose job is to be acknowledged. */
unsigned worker_count_successes(const struct worker *worker);

/*
 * Starts the job for the entries that were just taken, and leaves other `entries` in their place. The command reads
 * them, as the printer prints them, from its standard input. The worker must have room. Returns how many of them an
 * earlier job still had. That job is ended, and does not count.
 */
uint64_t worker_start(struct worker *worker, const struct job_origin *origin, struct walrus_entries *entries);

/* Waits up to `ms` for an attempt to end. Then starts the retries that are due, and ends the commands of lost jobs. */
void worker_wait(struct worker *worker, int ms);

/* Turns a success into a failure, because the job's output cannot be stored. The worker's own fault stops it. */
void worker_refuse_output(struct worker_slot *slot, const char *why, bool is_own_fault);

/* Lets the entries of a job that is done go back, without counting the delivery. */
void worker_release(struct worker_slot *slot, const char *why);

/* Ends the command if it runs, and frees the slot. The caller releases the entries. */
void worker_abandon(struct worker *worker, struct worker_slot *slot);

/*
 * For a filter's only job, once that is done: runs the command with `input` instead, waits for it, and drops its
 * messages. Returns whether it has succeeded. *output is valid until the next run, and NULL if this one was cut short.
 */
bool worker_try(struct worker *worker, struct worker_slot *slot, const struct buffer *input,
                const struct buffer **output);

/* Adds the entries to `bytes` as a command gets them. */
void worker_print(struct buffer *bytes, const struct entry_printer *printer, const struct walrus_entry *entries,
                  size_t count);

/* Points the job's source, and the subject of notes, to the slot's topic. */
void worker_select(const struct worker_slot *slot);

/* Call it for a slot that is done, once its entry is settled. */
void worker_free_slot(struct worker *worker, struct worker_slot *slot);

/* Reaps the children that are no jobs. A container's first process inherits all orphans. */
void worker_reap(struct worker *worker);

/* Call it when no slot is busy, before closing the log. */
void worker_leave_log(struct worker *worker);

#endif
