/*
 * unique.h - the ids of a topic that stores no entry twice. See docs/internals/exactly-once.md.
 *
 * An append adds its ids before it writes, under append_lock, and they are taken back if it writes nothing. An id
 * follows from its entry, so the entries are the first record of it. derived.h copies the ids to the notes before those
 * entries can go.
 */
#ifndef WALRUS_STORE_UNIQUE_H
#define WALRUS_STORE_UNIQUE_H

#include "store/topic/topic.h"

/* ---- appending; these need append_lock ---- */

struct unique_offer {
    const struct walrus_slice *entries;
    const struct walrus_slice *metadata; /* of each entry, or NULL */
    size_t count;
    uint64_t time_ns;   /* the topic's; a replica uses the stamp instead */
    bool keeps_repeats; /* the entries are stored in any case */
    bool finishes_jobs; /* they are results or letters */
    bool *is_repeat;    /* a result for each entry */
    size_t repeat_count;
};

/* Adds the ids of the entries that are to be stored. The topic must be unique. */
enum walrus_code unique_admit(struct walrus_topic *topic, struct unique_offer *offer, struct walrus_error *error);

/* Takes back the ids of the last unique_admit(), unless the topic has grown since. */
void unique_settle(struct walrus_topic *topic);

/* Lowers the limit of a topic's ids, for tests. */
extern uint64_t unique_ids_max;

/* ---- the ballast; these take no lock ---- */

/* Call it after a change that can lower the share of the ids. */
void unique_note_spare_ballast(struct walrus_log *log);

/* Whether there was such a change since derived_free_ballast(), or a chunk may have expired. */
bool unique_may_spare_ballast(struct walrus_log *log);

/* ---- checkpoints; these need the producers' save_lock ---- */

struct id_chunk;

/* Copies of the chunks that the notes lack. */
struct unique_changes {
    struct id_chunk *chunks;
    size_t count;
    uint64_t from; /* the number of the first */
};

/* Removes the expired chunks, also from the notes. Needs append_lock. */
void unique_drop_expired(struct walrus_topic *topic);

/* Also drops the expired chunks. Needs append_lock. False without memory. */
bool unique_copy_changes(struct walrus_topic *topic, struct unique_changes *changes);

/* Call it once the entries below `end_sequence` are durable. It empties `changes` if it succeeds. */
enum walrus_code unique_put_changes(struct walrus_topic *topic, struct unique_changes *changes, uint64_t end_sequence,
                                    struct walrus_error *error);

/* Frees `changes`. The next checkpoint copies those again that were not put. */
void unique_end_changes(struct walrus_topic *topic, struct unique_changes *changes);

/* Drops all ids, also from the notes. Needs append_lock, unless nobody else knows the topic. */
void unique_forget(struct walrus_topic *topic);

/* ---- loading, before other threads use the log ---- */

/* Loads the chunks from the notes, and removes those that no topic needs. */
enum walrus_code unique_load(struct walrus_log *log, struct walrus_error *error);

/* Adds the id of a stored entry, unless the notes had it. False without memory. */
bool unique_replay(struct walrus_topic *topic, const struct walrus_entry *entry);

#endif
