/* consumer_state.h - the inside of a consumer, for the files of this folder. */
#ifndef WALRUS_SERVICE_CONSUMER_STATE_H
#define WALRUS_SERVICE_CONSUMER_STATE_H

#undef NDEBUG /* a daemon that stops is better than one that loses entries */
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "service/consumer/consumer.h"
#include "service/consumer/held_terms.h"
#include "service/consumer/sequence_runs.h"

/* The number of replies that may be on their way at a time. */
#define ANSWERS_MAX 32U

/* Hashed as bytes, so without padding. */
struct share_key {
    uint64_t service; /* its address */
    uint64_t topic_id;
    uint64_t topic_created_ns; /* see struct consumer_config */
    uint64_t group_id;
    uint64_t group_name_crc; /* a restored log gives ids out again */
};

/* An at-least-once entry that leaves in pieces. The shared handle holds it until the last piece has arrived. */
struct consumer_part {
    struct consumer_part *next;
    uint64_t sequence;
    struct consumer_answer last_answer; /* written before `ended` */
    atomic_bool ended;
};

/* What the consumers of one group on one topic share. The locks are taken in the order of the fields. */
struct group_share {
    struct share_key key;
    unsigned consumer_count; /* guarded by the index's mutex, as `hh` */
    UT_hash_handle hh;

    pthread_mutex_t join_mutex; /* guards the next three, and is held to change `cursor` or `waiter_list` */
    unsigned sharer_count;
    unsigned waiter_count;
    struct service_topic *waiter_topic;

    /* Consumers with their own handle hold it for reading during each call. Held for writing to change `cursor`. */
    pthread_rwlock_t gate;

    pthread_mutex_t mutex;         /* guards the rest; needed for a call only while there is a `cursor` */
    struct service_cursor *cursor; /* of the sharers; NULL while there are none */
    const struct consumer_transport *transport;
    bool repeats; /* the entries being sent must come again if they do not arrive */
    struct consumer_answer answers[ANSWERS_MAX];
    unsigned answer_count;
    struct consumer_part *parts;
    const struct consumer *last_reader; /* whose entries `cursor` may still keep; only for comparing */
    const struct consumer *claimant;
    uint64_t claimed_sequence;
    bool holds_claimed; /* `cursor` has taken the claimed entry */
    const struct consumer_waiters *waiters;
    void *waiter_list;
};

struct consumer {
    struct service_worker worker;
    struct service *service;
    struct group_share *shared;
    struct service_cursor *cursor; /* its own, or shared->cursor */
    enum consumer_style style;
    bool waits;                          /* it has joined the waiters */
    struct service_topic *awaited_topic; /* see consumer_config.is_awaited */
    bool has_consistency;
    struct walrus_consistency consistency; /* known if has_consistency, and for CONSUMER_REMOTE */

    /* CONSUMER_SHARES */
    bool is_sending;            /* it holds shared->mutex */
    bool has_short_batches;     /* at its last batch the group was at-least-once, so a batch was one reply */
    bool has_probed;            /* its last read was of a room that keeps */
    struct consumer_part *part; /* in shared->parts; NULL once it has ended */

    /* The others. The engine knows what a handle holds; `unsettled` is what the consumer believes that it holds. */
    struct sequence_runs unsettled; /* from consumer_take(), or the last read of a CONSUMER_REMOTE */
    uint64_t taken_end;             /* it never held an entry from this sequence on */
    uint64_t lost_count;            /* of unsettled entries that were lost before a restart */
    bool has_results;               /* see consumer_note_results() */
    bool has_retaken;               /* an unsettled entry was taken twice, so its results may be there twice */
    struct terms_table terms;
    struct held_terms last_terms; /* for a successor that knows only one set of terms */
    char *dead_letter;            /* of the last take with a delivery limit */

    /* guessed_rules.c */
    struct walrus_queue_settings *last_queue; /* the group's settings at the last take; or NULL */
    unsigned take_flags;                      /* for walrus_cursor_take_jobs() */

    const char *group; /* in `names`, after the topic */
    char names[];
};

static inline const char *consumer_topic_name(const struct consumer *consumer)
{
    return consumer->names;
}

/* Both abort if the calling thread locks twice, or unlocks what it has not locked. */
void share_lock(struct group_share *shared);
void share_unlock(struct group_share *shared);

/* Takes `mutex` or `join_mutex`. The holder may wait for a node, so this fails if the thread's scope gives up. */
enum walrus_code share_await(pthread_mutex_t *mutex, struct walrus_error *error);

/* As consumer_lock(), but they fail as share_await() does. The second does not wait for the replies on their way. */
enum walrus_code consumer_await(struct consumer *consumer, struct walrus_error *error);
enum walrus_code consumer_await_to_look(struct consumer *consumer, struct walrus_error *error);

/* Waits for the replies on their way, and acknowledges the parts that have ended. */
void share_settle_locked(struct group_share *shared);

/* Ends the claim, if there is one, and wakes the waiters. */
void share_end_claim_locked(struct group_share *shared);

static inline bool consumer_is_blocked_locked(const struct consumer *consumer)
{
    return consumer->shared->claimant != NULL && consumer->shared->claimant != consumer;
}

/* Makes `part` the consumer's. The shared handle holds the entry `sequence`. */
void consumer_begin_part_locked(struct consumer *consumer, struct consumer_part *part, uint64_t sequence);

/* Lets the next thread that locks acknowledge the consumer's part, if it has one, once `last_answer` has arrived. */
void consumer_end_part(struct consumer *consumer, struct consumer_answer last_answer);

/* Remembers the terms of a take, for a restart. Without `dead_letter`, or memory for it, it remembers no limit. */
void consumer_note_terms(struct consumer *consumer, struct sequence_run run, struct held_terms terms,
                         const char *dead_letter);

/* Claims a run under its terms, so that the log still moves a job whose last delivery times out. */
enum walrus_code consumer_claim(struct consumer *consumer, struct sequence_run run, struct walrus_error *error);

/*
 * Holds again what is still available of a saved run, whose terms were noted. Adds it to `unsettled`, and the rest to
 * `lost_count`.
 */
enum walrus_code consumer_reclaim(struct consumer *consumer, struct sequence_run run, struct walrus_error *error);

#endif
