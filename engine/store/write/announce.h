/* announce.h - tells the thread's announcer where an append will be. See walrus_announcer_use(). */
#ifndef WALRUS_STORE_ANNOUNCE_H
#define WALRUS_STORE_ANNOUNCE_H

#include <walrus/walrus_broker.h>

#include "store/topic/eras.h"
#include "store/topic/topic.h"

/* NULL: none. Every append reads it, so the shared library must not call __tls_get_addr() for it. */
extern _Thread_local const struct walrus_announcer *announcer_in_use __attribute__((tls_model("initial-exec")));

/* As topic_tick(). An announced append is recognized by its time, so it shares that with no earlier one. */
static inline uint64_t announce_tick(struct walrus_topic *topic)
{
    uint64_t before_ns = topic->writer.append_ns;
    uint64_t time_ns = topic_tick(topic);
    if (time_ns == before_ns && announcer_in_use && time_ns < UINT64_MAX)
        topic->writer.append_ns = ++time_ns;
    return time_ns;
}

/* Needs append_lock. Nothing of the append may be written before the last call. */
static inline enum walrus_code announce_place(const struct walrus_topic *topic, uint64_t time_ns, bool is_last,
                                              struct walrus_error *error)
{
    const struct walrus_announcer *announcer = announcer_in_use;
    if (!announcer)
        return WALRUS_OK;
    const struct walrus_append_place place = {topic->id, topic->writer.next_sequence,
                                              eras_to_clock_locked(topic, time_ns), is_last};
    return announcer->announce(&place, announcer->context, error);
}

#endif
