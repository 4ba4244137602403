/*
 * job_steer.h - cancelling, rescheduling and snoozing jobs, and ending the pause of a group.
 *
 * Each call stores its change first, and keeps the cursor's lock until memory agrees. So no consumer acts on a change
 * that a crash could undo. No call reads an entry, so damage cannot stop it, and replicas agree.
 */
#ifndef WALRUS_STORE_JOB_STEER_H
#define WALRUS_STORE_JOB_STEER_H

#include "store/consume/group_cursor.h"

/* The calls of walrus_jobs.h, arguments checked. */
enum walrus_code jobs_cancel(struct walrus_cursor *handle, const struct walrus_run *runs, size_t run_count,
                             uint64_t *cancelled, struct walrus_error *error);
enum walrus_code jobs_reschedule(struct walrus_cursor *handle, const struct walrus_run *runs, size_t run_count,
                                 uint64_t due_ns, uint64_t *rescheduled, struct walrus_error *error);
enum walrus_code jobs_snooze(struct walrus_cursor *handle, uint64_t sequence, uint64_t count, uint32_t delay_ms,
                             struct walrus_error *error);

struct letter_target;

/* Finishes some expired jobs from `first` on (expiry.h). They move to `target` and add to *moved, or are cancelled. */
[[nodiscard]] enum walrus_code jobs_expire(struct walrus_cursor *handle, uint64_t first,
                                           const struct letter_target *target, uint64_t *moved,
                                           struct walrus_error *error);

/* Wakes the watches of each topic that the group consumes. */
enum walrus_code jobs_wake_group(struct walrus_log *log, struct group *group, struct walrus_error *error);

#endif
