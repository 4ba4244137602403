/*
 * results.h - acknowledges jobs and appends their results, atomically. See docs/internals/exactly-once.md.
 *
 * This is a move, as in dead_letter.h: a durable record names the jobs and the sequence of the first result, and then
 * the results are appended as one batch. After a crash the jobs are finished if, and only if, that topic reaches beyond
 * that sequence. So if the append fails, the record is erased before another append can get the sequence.
 *
 * The record and the results usually become durable in one frame of the journal (queue_round.h), before the results are
 * written to their topics. Results that need a new block or do not fit into a frame take two syncs instead.
 *
 * The acknowledgements of one round (ack_commit.h) share the batch, and so its sync.
 */
#ifndef WALRUS_STORE_RESULTS_H
#define WALRUS_STORE_RESULTS_H

#include "store/consume/group_cursor.h"

/* One call of walrus_cursor_finish(), with its arguments checked. */
struct job_results {
    struct walrus_cursor *handle;
    const struct walrus_run *runs; /* at least one */
    size_t run_count;
    const struct walrus_batch_entry *entries;
    const struct walrus_slice *metadata; /* NULL if no entry has any */
    size_t entry_count;
    struct queued_ack *started; /* NULL unless it was only started */
    bool may_draw;              /* the results may take their space from the ballast */
    bool has_lines;             /* as WALRUS_LINES for log_append_batch(); the call then gets a round of its own */
    bool is_passenger;          /* a plain acknowledgement, which its caller tries again if the batch fails */
    /* the round's */
    struct job_results *prev, *next;
    enum walrus_code code;
    struct walrus_error error;
};

/* Gives each of the list its outcome. It gives up the cursor's lock for the syncs. */
void results_commit_locked(struct group_cursor *cursor, struct job_results *list);

#endif
