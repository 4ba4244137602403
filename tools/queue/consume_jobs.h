/* consume_jobs.h - hands the entries that consume takes to its worker, and settles them when their jobs are done. */
#ifndef WALRUS_TOOLS_CONSUME_JOBS_H
#define WALRUS_TOOLS_CONSUME_JOBS_H

#include "tools/queue/consume_turn.h"

/* Whether another entry may be taken now. Always true while no job runs. */
bool consume_jobs_have_room(const struct consume *consume);

/* Starts the job for the entry that the lane has just taken. */
enum walrus_code consume_jobs_start(struct consume *consume, struct walrus_error *error);

/* Waits up to `ms` for a job to end, and settles all that have. Reports the first failure. */
enum walrus_code consume_jobs_wait(struct consume *consume, int ms, struct walrus_error *error);

#endif
