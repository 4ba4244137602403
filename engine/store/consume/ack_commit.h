/*
 * ack_commit.h - the way in for every acknowledgement, and group commit for those of one cursor that need a sync.
 *
 * ack_commit() chooses how an acknowledgement is stored:
 *
 *   it has results                                  in a round, as one batch with those results (results.h)
 *   its group is strict                             in a round, as described below
 *   its group is at-least-once, or on a replica     by itself, usually only in memory (acknowledge.h)
 *
 * For a round, an acknowledgement joins the cursor's queue, which changes nothing yet. The first thread that waits for
 * one runs a *round* for all that are queued, with one write and one sync. The write is the slot if the cursor can pass
 * them all, and otherwise records in the queue file. The slot then follows a moment later (checkpoint_soon_locked()).
 * Only acknowledgements that overlap can leave it behind: one that finds it lagging for another reason writes it first.
 * Jobs that are not durable yet also get records, because the journal can sync those together with them
 * (queue_round.h). So does a round that finds an unsynced reservation in the queue file (first_delivery.h).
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

/* One acknowledgement, with its arguments checked. */
struct ack_request {
    struct walrus_cursor *handle;
    uint64_t first, count;
    struct job_results *results; /* in place of these two, or NULL */
};

/* How far ack_commit() goes. Only ACK_COMPLETE waits. */
enum ack_step {
    ACK_COMPLETE, /* stores it, whether or not it was started */
    ACK_TRY,      /* stores it if that needs no wait; otherwise WALRUS_E_WOULD_BLOCK, with nothing done */
    ACK_START     /* only joins the queue, so that it shares the next sync; ACK_COMPLETE must follow */
};

[[nodiscard]] enum walrus_code ack_commit(const struct ack_request *request, enum ack_step step,
                                          struct walrus_error *error);

/* Before the handle is closed: completes an acknowledgement that was only started, and frees its memory. */
void ack_commit_close(struct walrus_cursor *handle);

#endif
