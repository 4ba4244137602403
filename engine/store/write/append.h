/*
 * append.h - the write path. An entry goes: begin (whose turn, may we) → tail block with room → encode → write →
 * advance → publish, and where the policy says so → sync → publish.
 *
 * What can fail, and what then:
 *  - no space for a block, or the write fails or stays short: nothing is visible, the caller gets the error, the tail
 *    block is given up at the last good record (the next append begins a new one, and erases whatever the failed
 *    write left: remains.h), and the topic stays usable;
 *  - the sync fails: every waiter gets the error, the topic refuses appends until the log is opened anew,
 *    and where the disk failed, all topics do.
 */
#ifndef WALRUS_STORE_APPEND_H
#define WALRUS_STORE_APPEND_H

#include <walrus/walrus_once.h>

#include "format/metadata.h"
#include "store/block/prewrite.h"
#include "store/topic/topic.h"
#include "store/write/producers.h"
#include "store/write/unique.h"

/* Whole records that an append is about to write into one block. */
struct append_run {
    struct walrus_topic *topic;
    const struct block *block;
    uint64_t place;
    uint64_t bytes;
    const struct iovec *iov;
    size_t iov_count;
};

/*
 * Records elsewhere where an append will be, so that a crash can be judged by it. All calls get the append_lock of every
 * topic of the append.
 */
struct append_witness {
    /* Nothing is written yet. `sequence` is that of the first entry, in the first of the topics. A failure ends it. */
    enum walrus_code (*announce)(struct walrus_topic *topic, uint64_t sequence, uint64_t time_ns, void *context,
                                 struct walrus_error *error);
    /* The next three calls are all NULL, or none. The first gets each run of the append. */
    void (*preview)(const struct append_run *run, void *context);
    /* The write comes next. `*is_durable`: the witness has made the runs durable, so the append needs no sync. */
    enum walrus_code (*prepare)(void *context, bool *is_durable, struct walrus_error *error);
    /* The append has happened. */
    void (*confirm)(void *context);
    /* The announced append has not happened, and another one may get its sequence next. May be NULL. */
    void (*withdraw)(struct walrus_topic *topic, void *context);
    void *context;
    bool keeps_repeats; /* a unique topic stores the entries in any case */
};

/* Where a topic stands while the caller holds append_lock. */
struct append_turn {
    /* The call returns, and readers see the entry, only when it is durable: nobody sees what its writer may yet be told
     * to have failed. (A later append that waits for no sync shows what stands before it, too.) */
    bool wait_durable;
    bool wake_flusher;
    struct prewrite prewrite; /* for single appends */
    bool is_batch;
    uint64_t behind; /* number of a batch over several topics before it that has not settled (batch_order.h), or 0 */
    const struct append_witness *witness; /* that has been told of this turn; or NULL */
    uint64_t announced_sequence;
};

/* Beside the flags of walrus.h: what is to be waited for after the write, append_complete() waits for. So with
 * WALRUS_NONBLOCK, a sync or a batch that has not settled is no reason to say WOULD_BLOCK. */
#define APPEND_DEFERRED (1u << 16)
/* The entries are results of jobs that free space, so a new block may draw on the ballast. */
#define APPEND_MAY_DRAW (1u << 17)
/* The entries count for the place of copy_place.h, which any other append closes. */
#define APPEND_COPIES (1u << 18)

/*
 * Takes append_lock and checks that the topic takes appends; holds the lock on success only. Says WOULD_BLOCK with
 * WALRUS_NONBLOCK, if the lock is held or the call would have to wait for a sync; and with options.fail_fast, if a
 * batch holds the lock. An entry behind a batch over several topics that waits for its sync waits too, whatever the
 * policy: readers must not see one of its parts sooner than another.
 */
enum walrus_code append_begin(struct walrus_topic *topic, unsigned flags, bool is_batch, struct append_turn *turn,
                              struct walrus_error *error);

/* Releases append_lock. If the topic has not grown, it first takes back the ids and the announcement of the turn. */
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

/* What an append has besides its entries. Each member may be NULL. */
struct append_terms {
    struct producer_turn *producer;       /* the first entry's metadata starts with its field */
    const struct append_witness *witness; /* needs WALRUS_DURABLE */
};

/* As topic_append(), with metadata that may be empty. */
enum walrus_code topic_append_on_terms(struct walrus_topic *topic, struct walrus_slice payload,
                                       struct walrus_slice metadata, struct append_terms terms, unsigned flags,
                                       struct walrus_pending *pending, struct walrus_receipt *receipt,
                                       struct walrus_error *error);

/* ---- the steps of a turn; these need append_lock ---- */

/* Calls producers_admit() unless `producer` is NULL. */
enum walrus_code append_admit(struct walrus_topic *topic, const struct append_turn *turn, struct producer_turn *producer,
                              struct walrus_error *error);

static inline bool append_checks_ids(const struct walrus_topic *topic)
{
    return atomic_load_explicit(&topic->unique.time_ms, memory_order_relaxed) != 0;
}

/* Finds the repeats among the entries, if the above says so. It sets the offer's time unless that has one. */
enum walrus_code append_find_repeats(struct walrus_topic *topic, struct append_terms terms, struct unique_offer *offer,
                                     struct walrus_error *error);

/* Tells the witness, unless that is NULL. */
enum walrus_code append_announce(struct walrus_topic *topic, struct append_turn *turn,
                                 const struct append_witness *witness, uint64_t time_ns, struct walrus_error *error);

/* Call it just before the write, once the turn's witness has previewed all runs. A failure counts as one of the write. */
enum walrus_code append_prepare(struct append_turn *turn, struct walrus_error *error);

static inline bool append_has_preview(const struct append_turn *turn)
{
    return turn->witness && turn->witness->preview;
}

/* Ends a turn whose `count` entries were all repeats, and waits until the topic is as durable as the turn asks. */
enum walrus_code append_finish_repeats(struct walrus_topic *topic, const struct append_turn *turn, size_t count,
                                       struct walrus_pending *pending, struct walrus_error *error);

#define RECEIPT_OF_REPEAT ((struct walrus_receipt){WALRUS_REPEATED, WALRUS_REPEATED})

/* Notes what was written for the durable horizon. Needs append_lock. */
void append_note_probe(struct walrus_topic *topic, const struct append_result *result);

#endif
