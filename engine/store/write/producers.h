/*
 * producers.h - the last batches of each producer on each topic. See docs/internals/broker-state.md.
 *
 * A batch has its numbers in the metadata of its first entry, so the entries alone are enough to rebuild the table. The
 * notes have a checkpoint of it, and say for each topic from which entry on an open has to read. A replica needs no
 * such replay: it starts from a point, which has the whole table.
 */
#ifndef WALRUS_STORE_PRODUCERS_H
#define WALRUS_STORE_PRODUCERS_H

#include <pthread.h>

#include <walrus/walrus_broker.h>

#include "store/topic/topic.h"

#define PRODUCER_NUMBER_MASK 0x7fffffffU

struct producer_table {
    pthread_mutex_t save_lock; /* held over a checkpoint; after trim_lock, before append_lock */
    pthread_mutex_t lock;      /* after append_lock; guards the rest, and the topics' places in `topics` */
    struct producer *index;
    struct producer *by_use;     /* the least recently used first */
    uint64_t saved_use;          /* the notes have every producer that was not used after this */
    struct walrus_topic *topics; /* those with a NOTE_REPLAY; the list holds no references */
};

/* One call of walrus_append_once(). */
struct producer_turn {
    struct walrus_producer producer;
    uint32_t entry_count;
    bool is_repeat;
    bool must_be_durable;          /* of a repeat */
    struct walrus_receipt receipt; /* of a repeat */
    struct producer *spare;        /* so that producers_note() cannot fail; end it with free() */
};

void producers_init(struct producer_table *table);
void producers_fini(struct producer_table *table);

/* Checks the numbers of a batch that is about to be written. A repeat fails too, and says so. Needs append_lock. */
enum walrus_code producers_admit(struct walrus_topic *topic, struct producer_turn *turn, struct walrus_error *error);

/* Remembers the batch, which is written. Needs append_lock. */
void producers_note(struct walrus_topic *topic, struct producer_turn *turn, struct walrus_receipt receipt);

/*
 * Brings the notes up to date. Unless the log is a replica, it syncs the log and the notes. With `is_last`, no batch
 * follows, and the next open has nothing to replay. The caller holds no append_lock.
 */
enum walrus_code producers_save(struct walrus_log *log, bool is_last, struct walrus_error *error);

/* Saves, if the next open would need entries below `sequence`. After a failure a crash forgets the topic's producers.
 */
void producers_before_trim(struct walrus_topic *topic, uint64_t sequence);

/* For a topic that is being freed. */
void producers_detach(struct walrus_topic *topic);

/* For recovery, once the topics are durable. With `has_damage`, the notes' producers are not believed. */
enum walrus_code producers_load(struct walrus_log *log, bool has_damage, struct walrus_error *error);

#endif
