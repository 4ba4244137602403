/*
 * eras.h - what the clock said when an entry was appended. See "Eras" in docs/internals/format.md.
 *
 * The *stored* times of a topic never fall, because recovery, seeks and retention rely on that. If the clock is set far
 * back, a new *era* begins, in which they advance at half the clock's pace until the clock has caught up. The era is a
 * note with a stored time and the clock's time at that moment, so each stored time can be turned into a *clock* time.
 * Only clock times leave the engine. They never fall within an era. Era 0 has no note, and in it both times are equal.
 */
#ifndef WALRUS_STORE_ERAS_H
#define WALRUS_STORE_ERAS_H

#include "store/topic/topic.h"

/* A smaller step back begins no era. The entries after it get slightly late times instead. */
#define ERA_STEP_NS UINT64_C(60000000000)

/* 2025. A clock before that is certainly wrong, as after a boot, and the topic's newest time is the better guess. */
#define ERA_PLAUSIBLE_NS UINT64_C(1735689600000000000)

static inline size_t eras_last(const struct walrus_topic *topic)
{
    return atomic_load_explicit(&topic->eras.count, memory_order_relaxed);
}

/* These three need the topic's lock or append_lock. A time before an era gives the era's start. */
uint64_t eras_to_clock_locked(const struct walrus_topic *topic, uint64_t stored_ns);
uint64_t eras_to_stored_locked(const struct walrus_topic *topic, size_t era, uint64_t clock_ns);
/* The stored time before which entries are older than `limit_ns`, when the clock says `clock_ns`. */
uint64_t eras_expired_before_locked(const struct walrus_topic *topic, uint64_t clock_ns, uint64_t limit_ns);

/* Turns the stored times of entries into clock times. Takes the topic's lock if there are eras. */
void eras_show(struct walrus_topic *topic, struct walrus_entries *entries);

/* Whether the clock is so far behind an entry of `stored_ns` that an era should begin. Needs one of those locks. */
bool eras_is_due_locked(const struct walrus_topic *topic, uint64_t stored_ns, uint64_t clock_ns);

/*
 * Begins an era at `stored_ns`, which must be after all entries. Needs append_lock, and not the lock. It cannot fail an
 * append: entries whose era is missing only show a time that is too late.
 */
void eras_begin(struct walrus_topic *topic, uint64_t stored_ns, uint64_t clock_ns);

/* Gives the topics of a log that is being opened their eras, and removes the notes of topics that are gone. */
enum walrus_code eras_load(struct walrus_log *log, struct walrus_error *error);

#endif
