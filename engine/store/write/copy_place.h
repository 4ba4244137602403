/* copy_place.h - keeps the place of walrus_copy.h in the notes. */
#ifndef WALRUS_STORE_COPY_PLACE_H
#define WALRUS_STORE_COPY_PLACE_H

#include <walrus/walrus_copy.h>

#include "store/topic/topic.h"

/* Call it before a write if this is true. Both need append_lock. */
static inline bool copy_place_is_at_stake(const struct walrus_topic *topic)
{
    return topic->writer.copy_version != 0 || topic->writer.has_unsaved_place;
}

/* Closes the place unless the entries are copies, and makes it durable. */
enum walrus_code copy_place_admit(struct walrus_topic *topic, bool is_copy, struct walrus_error *error);

void copy_place_find(struct walrus_topic *topic, struct walrus_copy_place *place);
enum walrus_code copy_place_move(struct walrus_topic *topic, uint64_t version, uint64_t copied, const char *text,
                                 struct walrus_error *error);

/* Where a request continues. */
struct copy_progress {
    uint64_t sequence;
    uint64_t copied;
    uint64_t floor_ns; /* the earliest time that the next entry can get */
};

/* Fails unless this version is open and has at least `copied` entries. */
enum walrus_code copy_place_progress(struct walrus_topic *topic, uint64_t version, uint64_t copied,
                                     struct copy_progress *progress, struct walrus_error *error);

/* The error of a copier that is out of date. */
enum walrus_code copy_place_refuse(const struct walrus_topic *topic, struct walrus_error *error);

/* For each note of this kind at an open. `topic` is NULL if it was deleted for good. */
void copy_place_load(struct walrus_log *log, uint64_t topic_id, struct walrus_topic *topic);

#endif
