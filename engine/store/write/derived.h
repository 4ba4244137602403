/*
 * derived.h - checkpoints of the state that follows from a topic's entries: its producers and its ids.
 *
 * The notes have a copy of that state, and say for each topic from which entry on an open has to read to complete it. A
 * replica needs no such replay, because it starts from a point that has the whole state.
 */
#ifndef WALRUS_STORE_DERIVED_H
#define WALRUS_STORE_DERIVED_H

#include "store/topic/topic.h"

/*
 * Call it before an append changes that state. The first call for a topic waits for a sync, or fails with
 * WALRUS_E_WOULD_BLOCK if the append must not wait. Needs append_lock.
 */
enum walrus_code derived_include(struct walrus_topic *topic, struct walrus_error *error);

/*
 * Brings the notes up to date. Unless the log is a replica, it syncs the log and the notes. With `is_last`, no append
 * follows, and the next open has nothing to replay. The caller holds no append_lock.
 */
enum walrus_code derived_save(struct walrus_log *log, bool is_last, struct walrus_error *error);

/* Saves, if the next open would need entries below `sequence`. After a failure, a crash loses what these entries say.
 */
void derived_before_trim(struct walrus_topic *topic, uint64_t sequence);

/*
 * For a call that has found no room: gives back the ballast that ids no longer need, and the space of expired ids in
 * the notes. Needs the janitor's round_lock.
 */
void derived_free_ballast(struct walrus_log *log);

/* As walrus_topic_set_unique(). */
enum walrus_code derived_set_unique(struct walrus_topic *topic, uint32_t time_ms, struct walrus_error *error);

/* For a topic that is being freed. */
void derived_detach(struct walrus_topic *topic);

/*
 * For recovery, once the topics are durable. `has_damage` says that the notes have. `*incomplete` gets a unique topic
 * whose ids could not all be found again, if there is one.
 */
enum walrus_code derived_load(struct walrus_log *log, bool has_damage, struct walrus_topic **incomplete,
                              struct walrus_error *error);

#endif
