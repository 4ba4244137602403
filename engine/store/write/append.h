/*
 * append.h - the write path. An entry goes: begin (whose turn, may we) → tail block with room → encode → write →
 * advance → publish, and where the policy says so → sync → publish.
 *
 * What can fail, and what then:
 *  - no space for a block, or the write fails or stays short: nothing is visible, the caller gets the error, the tail
 *    block is given up at the last good record (the next append begins a new one, which supersedes whatever the failed
 *    write left), and the topic stays usable;
 *  - the sync fails: every waiter gets the error, the topic refuses appends until the log is opened anew,
 *    and where the disk failed, all topics do.
 */
#ifndef WALRUS_STORE_APPEND_H
#define WALRUS_STORE_APPEND_H

#include "format/metadata.h"
#include "store/block/prewrite.h"
#include "store/topic/topic.h"
#include "store/write/producers.h"

/* Where a topic stands while the caller holds append_lock. */
struct append_turn {
    /* The call returns, and readers see the entry, only when it is durable: nobody sees what its writer may yet be told
     * to have failed. (A later append that waits for no sync shows what stands before it, too.) */
    bool wait_durable;
    bool wake_flusher;
    struct prewrite prewrite; /* for single appends */
    bool is_batch;
    uint64_t behind; /* number of a batch over several topics before it that has not settled (batch_order.h), or 0 */
};

/* Beside the flags of walrus.h: what is to be waited for after the write, append_complete() waits for. So with
 * WALRUS_NONBLOCK, a sync or a batch that has not settled is no reason to say WOULD_BLOCK. */
#define APPEND_DEFERRED (1u << 16)

/*
 * Takes append_lock and checks that the topic takes appends; holds the lock on success only. Says WOULD_BLOCK with
 * WALRUS_NONBLOCK, if the lock is held or the call would have to wait for a sync; and with options.fail_fast, if a
 * batch holds the lock. An entry behind a batch over several topics that waits for its sync waits too, whatever the
 * policy: readers must not see one of its parts sooner than another.
 */
enum walrus_code append_begin(struct walrus_topic *topic, unsigned flags, bool is_batch, struct append_turn *turn,
                              struct walrus_error *error);

/* Releases append_lock. */
void append_end(struct walrus_topic *topic, const struct append_turn *turn);

/* What append_finish() has to make durable and visible. */
struct append_result {
    struct segment *segment;
    uint64_t ticket;
    struct topic_end_of_stream end;
};

/*
 * Releases append_lock; then, if the turn waits, syncs and publishes (else the entries were published with their
 * write); then wakes those who watch the topic. With `pending`, a turn that waits leaves that to append_complete(), and
 * *pending says what for; else it is zero.
 */
enum walrus_code append_finish(struct walrus_topic *topic, const struct append_turn *turn,
                               const struct append_result *result, struct walrus_pending *pending,
                               struct walrus_error *error);

/* walrus_append_complete() of what is pending */
enum walrus_code append_complete(struct walrus_topic *topic, const struct walrus_pending *pending,
                                 struct walrus_error *error);

/* Gives the tail block up after a failed write at `place` of `block`. Needs append_lock. */
void append_give_up_tail(struct walrus_topic *topic, struct block *block, uint64_t place);

/* Durably puts FORMAT_METADATA into the catalog, unless it is there. Call it before any metadata is written. */
enum walrus_code append_allow_metadata(struct walrus_log *log, unsigned flags, struct walrus_error *error);

/* One entry. `pending` (with APPEND_DEFERRED) as in append_finish(), or NULL. */
enum walrus_code topic_append(struct walrus_topic *topic, struct walrus_slice payload, struct walrus_slice metadata,
                              unsigned flags, struct walrus_pending *pending, struct walrus_receipt *receipt,
                              struct walrus_error *error);

/* Calls producers_admit() unless `producer` is NULL. Needs append_lock. */
enum walrus_code append_admit(struct walrus_topic *topic, const struct append_turn *turn, struct producer_turn *producer,
                              struct walrus_error *error);

/* One entry, whose metadata starts with the producer's field. */
enum walrus_code topic_append_numbered(struct walrus_topic *topic, struct walrus_slice payload,
                                       struct walrus_slice metadata, struct producer_turn *producer, unsigned flags,
                                       struct walrus_pending *pending, struct walrus_receipt *receipt,
                                       struct walrus_error *error);

/* Told the sequence and time that an entry is about to get, under append_lock. A failure cancels the append. */
typedef enum walrus_code append_announce(uint64_t sequence, uint64_t time_ns, void *context,
                                         struct walrus_error *error);

/* Appends one entry durably, and calls `announce` before anything is written. */
enum walrus_code topic_append_announced(struct walrus_topic *topic, struct walrus_slice payload,
                                        struct walrus_slice metadata, append_announce *announce, void *context,
                                        struct walrus_error *error);

/* Notes what was written for the durable horizon. Needs append_lock. */
void append_note_probe(struct walrus_topic *topic, const struct append_result *result);

#endif
