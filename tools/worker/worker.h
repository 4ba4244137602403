/*
 * worker.h - runs a command for each entry or batch, several side by side, and decides what becomes of the entries.
 *
 * A job has a slot from its take until it is settled. Each attempt runs on the slot's own thread (job_runner.h).
 * Everything else, and every call of the log, happens on the one thread that makes the calls below.
 */
#ifndef WALRUS_TOOLS_WORKER_H
#define WALRUS_TOOLS_WORKER_H

#include "tools/worker/worker_slot.h"

/* Returns 0 or an errno. */
int worker_open(struct worker *worker);

/* Returns false, after a message, if a coprocess has printed something after its last answer. */
bool worker_close(struct worker *worker);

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

/* The same for a piece of a pipe, which has origin->text. The caller settles it. */
struct worker_slot *worker_start_piece(struct worker *worker, const struct job_origin *origin, struct walrus_run run);

/* Waits up to `ms` for an attempt to end. Then starts the retries that are due, and ends the commands of lost jobs. */
void worker_wait(struct worker *worker, int ms);

/* Ends the command if it runs, and frees the slot. The caller releases the entries. */
void worker_abandon(struct worker *worker, struct worker_slot *slot);

/* Adds the entries to `bytes` as a command gets them. */
void worker_print(struct buffer *bytes, const struct entry_printer *printer, const struct walrus_entry *entries,
                  size_t count);

/* Points the job's source, and the subject of notes, to the job's topic. */
void worker_select(const struct job_origin *origin);

/* Call it for a slot that is done, once its entry is settled. */
void worker_free_slot(struct worker *worker, struct worker_slot *slot);

/* Reaps the children that are no jobs. A container's first process inherits all orphans. */
void worker_reap(struct worker *worker);

/* Call it when no slot is busy, before closing the log. */
void worker_leave_log(struct worker *worker);

#endif
