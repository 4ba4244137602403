/*
 * acknowledge.h - consuming in two steps: entries are taken, and done with when they are acknowledged.
 *
 * An entry that was taken and not acknowledged is outstanding (outstanding.h), and the cursor is durable before the
 * first of these. Acknowledgements beyond that entry go to the queue file (queue_state.h) under the same consistency.
 *
 * What can fail: reading (nothing is taken), the checkpoint of an acknowledgement (the entries are held as before),
 * memory for a range (nothing changed).
 */
#ifndef WALRUS_STORE_ACKNOWLEDGE_H
#define WALRUS_STORE_ACKNOWLEDGE_H

#include <walrus/walrus_daemon.h>

#include "store/consume/cursor.h"
#include "store/consume/cursor_states.h"
#include "store/consume/delay.h"

/* The terms of a take. */
struct take_terms {
    uint32_t lease_ms;       /* 0: no lease */
    bool as_jobs;            /* the end of the lease takes the entries away, and the counts are written */
    uint32_t max_deliveries; /* 0: no limit; only with as_jobs */
    const char *dead_letter; /* with a limit */
    bool is_groups_target;   /* that is also the group's dead-letter topic */
    bool stops_before_last;  /* WALRUS_BEFORE_LAST */
};

#define NOTHING_EXHAUSTED UINT64_MAX

/* If the next entry has reached max_deliveries, nothing is taken and *exhausted is set to its sequence. */
enum walrus_code cursor_take(struct walrus_cursor *handle, const struct walrus_read_limits *limits, unsigned flags,
                             const struct take_terms *terms, struct walrus_entries *entries, uint64_t *exhausted,
                             struct walrus_error *error);

/* WALRUS_E_RANGE unless the handle holds all of these entries. Needs the lock. */
enum walrus_code cursor_check_held_locked(const struct walrus_cursor *handle, uint64_t first, uint64_t count,
                                          struct walrus_error *error);

/* The terms that give the range back to the handle as it holds it now. */
static inline struct claim_terms cursor_terms_of_held(struct walrus_cursor *handle,
                                                      const struct outstanding_range *range)
{
    return (struct claim_terms){.holder = &handle->holder,
                                .lease_end_ns = range->available ? 1 : range->lease_end_ns, /* 1: long over */
                                .taken_ns = range->taken_ns,
                                .revocable = range->revocable,
                                .backoff_ms = range->backoff_ms,
                                .is_last = range->is_last};
}

/* The acknowledgement of first .. end - 1, which are cut, is as durable as it has to be. Needs the lock. */
void cursor_finish_locked(struct group_cursor *cursor, enum cursor_event event, uint64_t first, uint64_t end);

/* After a move, which is durable already: lets retention and the lag follow. Needs the lock. */
void cursor_advance_slot_locked(struct walrus_cursor *handle);

/* Only for ack_commit(): stores an acknowledgement by itself, and keeps the lock during a sync. */
enum walrus_code cursor_acknowledge_locked(struct walrus_cursor *handle, uint64_t sequence, uint64_t count,
                                           bool nonblock, struct walrus_error *error);
enum walrus_code cursor_ack_would_block(const struct group_cursor *cursor, struct walrus_error *error);

/* The calls of walrus_consume.h, arguments checked. */
enum walrus_code cursor_give_back(struct walrus_cursor *handle, uint64_t sequence, uint64_t count,
                                  const struct return_terms *terms, struct walrus_error *error);
enum walrus_code cursor_extend(struct walrus_cursor *handle, uint64_t sequence, uint64_t count, uint32_t job_timeout_ms,
                               struct walrus_error *error);
enum walrus_code cursor_claim(struct walrus_cursor *handle, uint64_t sequence, uint64_t count,
                              const struct take_terms *terms, struct walrus_error *error);
enum walrus_code cursor_deliveries(struct walrus_cursor *handle, uint64_t sequence, uint32_t *deliveries,
                                   struct walrus_error *error);

/* As walrus_cursor_find_run(). */
enum walrus_code cursor_find_run(struct walrus_cursor *handle, enum walrus_run_kind kind, uint64_t from,
                                 struct walrus_run *run, struct walrus_error *error);

/* Whether an acknowledgement may succeed without its record. If not, a crash could repeat a job after its successor. */
enum walrus_code cursor_allow_unsaved(const struct group_cursor *cursor, struct walrus_error *error);

#endif
