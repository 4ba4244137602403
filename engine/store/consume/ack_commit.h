/*
 * ack_commit.h - group commit for the strict acknowledgements of one cursor.
 *
 * An acknowledgement joins the cursor's queue, which changes nothing yet. The first thread that waits for one runs a
 * *round* for all that are queued, with one write and one sync. The write is the slot if the cursor can pass them all,
 * and otherwise records in the queue file. The slot then follows a moment later (checkpoint_soon_locked()). Only
 * acknowledgements that overlap can leave it behind: one that finds it lagging for another reason writes it first.
 * Jobs that are not durable yet also get records, because the journal can sync those together with them
 * (queue_round.h).
 *
 * The cursor's lock is free during the sync, so other consumers go on taking. Meanwhile the round holds the entries,
 * without a lease: nobody else gets them, and they count as unfinished. They are finished only after the sync. If it
 * fails, all acknowledgements of the round fail, and their handles hold the entries as before.
 *
 * tests/model/ack_commit.pml is a model of this.
 */
#ifndef WALRUS_STORE_ACK_COMMIT_H
#define WALRUS_STORE_ACK_COMMIT_H

#include "store/consume/results.h"

/* walrus_cursor_acknowledge_start() and walrus_cursor_acknowledge(), arguments checked. */
enum walrus_code ack_commit_start(struct walrus_cursor *handle, uint64_t first, uint64_t count,
                                  struct walrus_error *error);
enum walrus_code ack_commit(struct walrus_cursor *handle, uint64_t first, uint64_t count, struct walrus_error *error);

/* walrus_cursor_finish() likewise. Plain acknowledgements of the same round share the sync of the results. */
enum walrus_code ack_commit_results(struct job_results *results, struct walrus_error *error);

/* Only joins the queue, and the call above must follow. False without memory. */
bool ack_commit_start_results(struct job_results *results);

/* Before the handle is closed: completes an acknowledgement that was only started, and frees its memory. */
void ack_commit_close(struct walrus_cursor *handle);

#endif
