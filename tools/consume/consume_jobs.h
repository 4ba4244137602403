/* consume_jobs.h - hands the entries that consume takes to its worker, and settles them when their jobs are done. */
#ifndef WALRUS_TOOLS_CONSUME_JOBS_H
#define WALRUS_TOOLS_CONSUME_JOBS_H

#include "tools/consume/consume_turn.h"

/* Whether another entry may be taken now. Always true while no job runs. */
bool consume_jobs_have_room(const struct consume *consume);

/*
 * Call it for a lane that has just been opened. The guard of a killed worker gives its jobs back only once their
 * processes are gone. A successor with --output waits for that, so that its results do not overtake theirs.
 * It also warns a filter that shares its group by accident (shared_group.h).
 */
void consume_jobs_await_predecessor(struct consume *consume);

/* False unless the worker is known to be gone, or is this process. */
bool consume_worker_has_ended(const struct service_worker *worker);

/* Starts the job for the entries that the lane has just taken. */
enum walrus_code consume_jobs_start(struct consume *consume, struct walrus_error *error);

/*
 * Waits up to `ms` for a job to end, and settles those that have. It may leave successes to the next call, which then
 * does not wait. Reports the first failure.
 */
enum walrus_code consume_jobs_wait(struct consume *consume, int ms, struct walrus_error *error);

/*
 * Call it after an outage while jobs run. The lane needs a new cursor, because the cluster may have closed its old one,
 * or may still apply a take that has timed out. The old one releases what such a take gets, and is closed when its last
 * job is settled.
 */
void consume_jobs_retire_cursor(struct consume *consume);

#endif
