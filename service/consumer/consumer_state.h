/* consumer_state.h - the inside of a consumer, for consumer_table.c and consumer_take.c. */
#ifndef WALRUS_SERVICE_CONSUMER_STATE_H
#define WALRUS_SERVICE_CONSUMER_STATE_H

#include <stdatomic.h>

#define HASH_NONFATAL_OOM 1
#define uthash_nonfatal_oom(element) ((element)->stored = false)
#include <uthash.h>

#include "service/consumer/consumer.h"

/* Answers that may be on their way at a time. */
#define ANSWERS_MAX 32u

/* Hashed as bytes, so without padding. */
struct consumer_key {
    uint64_t topic_id;
    uint64_t group_id;
};

struct consumer_part {
    struct consumer_part *next; /* guarded by the consumer's mutex */
    const struct consumer_table *table;
    uint64_t sequence;
    struct consumer_answer last_answer; /* once it has ended */
    bool abandoned;                     /* likewise */
    atomic_bool ended;
};

struct consumer {
    struct consumer_key key;
    struct consumer_table *table;
    struct service *log;
    char *group;
    struct service_topic *topic;
    struct service_cursor *cursor;
    unsigned share_count;  /* guarded by the table's mutex, as the next */
    bool in_transit;       /* it is being opened or closed, and cannot be shared */
    pthread_mutex_t mutex; /* held over each use of the cursor; taken after an open file's mutex */
    bool repeats;          /* what is being taken is to come again if it does not arrive */
    struct consumer_answer answers[ANSWERS_MAX]; /* with such entries; guarded by mutex, as all around */
    unsigned answer_count;
    struct consumer_part *parts; /* held by `cursor` */
    const struct open_file *claimant;
    uint64_t claimed_sequence;
    bool holds_claimed;      /* `cursor` has taken that entry */
    struct waiting *waiting; /* NULL until somebody waits */
    bool stored;
    UT_hash_handle hh;
};

/* What the table's transport says. Without one, every answer has arrived. */
struct consumer_answer consumer_last_answer(const struct consumer_table *table);
bool consumer_has_arrived(const struct consumer *consumer, struct consumer_answer answer);

/* Waits for the answers on their way, and acknowledges the parts that have ended. */
void consumer_settle_locked(struct consumer *consumer);

/* Ends the claim, if there is one, and wakes the readers that wait. */
void consumer_end_claim_locked(struct consumer *consumer);

#endif
