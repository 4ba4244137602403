/* topic_clock.c - the stored time of a topic, which never goes back, whatever the system's clock does. */
#include "base/bytes.h"
#include "base/clock.h"
#include "base/stamp.h"
#include "store/state/log_state.h"
#include "store/topic/eras.h"
#include "store/topic/topic.h"

#define SPREAD_NS 999983 /* a prime, so that a coarse clock yields every remainder too */

uint64_t topic_newest_ns_locked(const struct walrus_topic *topic)
{
    if (topic->blocks.count == 0)
        return topic->visible.time_ns;
    return max_u64(topic->visible.time_ns, topic->blocks.items[topic->blocks.count - 1]->created_ns);
}

uint64_t topic_now_locked(struct walrus_topic *topic, uint64_t clock_ns)
{
    uint64_t newest_ns = topic_newest_ns_locked(topic);
    uint64_t since_ns = atomic_load(&topic->slow_since_ns);
    const uint64_t steady_ns = eras_to_stored_locked(topic, eras_last(topic), clock_ns);
    const unsigned slowdown = steady_ns > clock_ns ? 4 : 2; /* an era has half the pace already */
    clock_ns = steady_ns;
    if (since_ns == 0 && clock_ns >= newest_ns)
        return clock_ns;
    uint64_t monotonic_ns = clock_monotonic_ns();
    if (since_ns == 0) {
        since_ns = monotonic_ns;
        topic->slow_from_ns = newest_ns;
    }
    uint64_t slow_ns = topic->slow_from_ns + (monotonic_ns - since_ns) / slowdown;
    atomic_store(&topic->slow_since_ns, slow_ns > clock_ns ? since_ns : 0);
    return max_u64(slow_ns, clock_ns);
}

/*
 * Readers tell a restored log from the original by the times of their entries. Both would continue with the same time
 * if the clock is behind, so the first such append after an open takes a step that depends on the clock.
 */
static uint64_t first_time_behind(const struct topic_writer *writer, uint64_t clock_ns)
{
    uint64_t step_ns = 1 + (writer->append_ns - clock_ns) % SPREAD_NS;
    return writer->append_ns + min_u64(step_ns, UINT64_MAX - writer->append_ns);
}

/*
 * The same for a replica, which may use only the stamp and what all replicas have stored. That excludes append_ns: it
 * counts refused appends, and an open forgets those. The result leaves the same remainder as half of the stamp. So it
 * depends on the stamp, and a series of appends advances at half the stamps' pace at most, which lets them catch up.
 */
static uint64_t replica_time_behind(struct walrus_topic *topic, uint64_t stamp_ns)
{
    pthread_mutex_lock(&topic->lock);
    uint64_t newest_ns = topic_newest_ns_locked(topic);
    pthread_mutex_unlock(&topic->lock);
    if (stamp_ns >= newest_ns)
        return stamp_ns;
    uint64_t step_ns = (stamp_ns / 2 % SPREAD_NS + SPREAD_NS - newest_ns % SPREAD_NS) % SPREAD_NS;
    return newest_ns + min_u64(step_ns, UINT64_MAX - newest_ns);
}

/* Begins an era if the clock is far behind. As above, a replica may not use append_ns, and the step depends on the clock. */
static bool begin_era(struct walrus_topic *topic, uint64_t clock_ns)
{
    pthread_mutex_lock(&topic->lock);
    uint64_t newest_ns = topic->log->is_replica ? topic_newest_ns_locked(topic) : topic->writer.append_ns;
    pthread_mutex_unlock(&topic->lock);
    newest_ns = max_u64(newest_ns, eras_to_stored_locked(topic, eras_last(topic), 0));
    if (!eras_is_due_locked(topic, newest_ns, clock_ns))
        return false;
    topic->writer.append_ns = newest_ns + 1 + clock_ns % SPREAD_NS;
    eras_begin(topic, topic->writer.append_ns, clock_ns);
    return true;
}

void topic_share_tick(struct walrus_topic *topic, uint64_t time_ns)
{
    if (time_ns > topic->writer.append_ns) {
        const uint64_t clock_ns = stamp_time_ns();
        if (eras_is_due_locked(topic, time_ns, clock_ns))
            eras_begin(topic, time_ns, clock_ns);
    }
    topic->writer.append_ns = time_ns;
}

uint64_t topic_tick(struct walrus_topic *topic)
{
    const uint64_t clock_ns = stamp_time_ns();
    if (clock_ns < topic->writer.append_ns && begin_era(topic, clock_ns))
        return topic->writer.append_ns;
    uint64_t now_ns = eras_to_stored_locked(topic, eras_last(topic), clock_ns);
    if (now_ns < topic->writer.append_ns && topic->log->is_replica && log_has_level(topic->log, 5)) {
        topic->writer.append_ns = replica_time_behind(topic, now_ns);
        return topic->writer.append_ns;
    }
    bool behind =
        now_ns < topic->writer.append_ns || atomic_load_explicit(&topic->slow_since_ns, memory_order_relaxed) != 0;
    if (behind && !stamp_has_time()) {
        if (!topic->writer.has_stepped && now_ns < topic->writer.append_ns)
            topic->writer.append_ns = first_time_behind(&topic->writer, now_ns);
        topic->writer.has_stepped = true;
        pthread_mutex_lock(&topic->lock);
        now_ns = topic_now_locked(topic, clock_ns);
        pthread_mutex_unlock(&topic->lock);
    }
    topic->writer.append_ns = max_u64(topic->writer.append_ns, now_ns);
    return topic->writer.append_ns;
}
