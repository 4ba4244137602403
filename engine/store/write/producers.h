/*
 * producers.h - the last batches of each producer on each topic. See docs/internals/broker-state.md.
 *
 * A batch has its numbers in the metadata of its first entry, so the entries alone are enough to rebuild the table.
 * derived.h keeps a checkpoint of it in the notes.
 */
#ifndef WALRUS_STORE_PRODUCERS_H
#define WALRUS_STORE_PRODUCERS_H

#include <pthread.h>

#include <walrus/walrus_broker.h>

#include "format/note_record.h"
#include "store/topic/topic.h"

#define PRODUCER_NUMBER_MASK 0x7fffffffU

struct producer_table {
    pthread_mutex_t save_lock; /* held over a checkpoint; after trim_lock, before append_lock */
    pthread_mutex_t lock;      /* after append_lock; guards the rest, and the topics' places in `topics` */
    struct producer *index;
    struct producer *by_use;     /* the least recently used first */
    uint64_t saved_use;          /* the notes have every producer that was not used after this */
    struct walrus_topic *topics; /* those that derived.h saves; the list holds no references */
    _Atomic uint64_t count;      /* of `index`; may be read without the lock */
};

/* One call of walrus_append_once(). */
struct producer_turn {
    struct walrus_producer producer;
    uint32_t entry_count;
    bool is_letter; /* a dead letter or a redriven job from another shard */
    bool is_repeat;
    bool must_be_durable;          /* of a repeat */
    struct walrus_receipt receipt; /* of a repeat */
    struct producer *spare;        /* so that producers_note() cannot fail; end it with free() */
};

void producers_init(struct producer_table *table);
void producers_fini(struct producer_table *table);

/* Checks the numbers of a batch that is about to be written. A repeat fails too, and says so. Needs append_lock. */
enum walrus_code producers_admit(struct walrus_topic *topic, struct producer_turn *turn, struct walrus_error *error);

/* Changes nothing, so that a replica may ask. A producer that the next append would forget counts as known. */
bool producers_knows(const struct walrus_topic *topic, uint64_t producer_id);

/* Remembers the batch, which is written. Needs append_lock. */
void producers_note(struct walrus_topic *topic, struct producer_turn *turn, struct walrus_receipt receipt);

/* ---- checkpoints; these need save_lock ---- */

struct producer_changes {
    struct note *notes; /* end them with free() */
    size_t count;
};

/* Copies the producers that the notes lack. False without memory. */
bool producers_copy_changes(struct walrus_log *log, struct producer_changes *changes);

/* Call it once their batches are durable. */
enum walrus_code producers_put_changes(struct walrus_log *log, const struct producer_changes *changes,
                                       struct walrus_error *error);

/* ---- loading, before other threads use the log ---- */

/* With `has_damage`, the notes' producers are not believed. False without memory. */
bool producers_load(struct walrus_log *log, bool has_damage);

/* Notes the batch that starts with this entry, unless the notes had it. False without memory. */
bool producers_replay(struct walrus_topic *topic, const struct walrus_entry *entry);

/* A producer whose later batches may be missing would be refused for good, whereas an unknown one can go on. */
void producers_forget_topic(struct walrus_topic *topic);

/* Forgets each producer whose last batch lies beyond its topic's end. Only damage can have taken those entries. */
void producers_forget_lost(struct walrus_log *log, uint64_t (*end_of_topic)(uint64_t topic_id, void *context),
                           void *context);

#endif
