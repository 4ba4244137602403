/* topic_clock.c - time within a topic, which never goes back, whatever the system's clock does. */
#include "base/bytes.h"
#include "base/clock.h"
#include "base/stamp.h"
#include "store/topic/topic.h"

#define SPREAD_NS 999983 /* a prime, so that a coarse clock yields every remainder too */

uint64_t topic_now_locked(struct walrus_topic *topic, uint64_t clock_ns)
{
    uint64_t newest_ns = topic->visible.time_ns;
    if (topic->blocks.count > 0)
        newest_ns = max_u64(newest_ns, topic->blocks.items[topic->blocks.count - 1]->created_ns);
    uint64_t since_ns = atomic_load(&topic->slow_since_ns);
    if (since_ns == 0 && clock_ns >= newest_ns)
        return clock_ns;
    uint64_t monotonic_ns = clock_monotonic_ns();
    if (since_ns == 0) {
        since_ns = monotonic_ns;
        topic->slow_from_ns = newest_ns;
    }
    uint64_t slow_ns = topic->slow_from_ns + (monotonic_ns - since_ns) / 2;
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

uint64_t topic_tick(struct walrus_topic *topic)
{
    uint64_t now_ns = stamp_time_ns();
    bool behind =
        now_ns < topic->writer.append_ns || atomic_load_explicit(&topic->slow_since_ns, memory_order_relaxed) != 0;
    if (behind && !stamp_has_time()) {
        if (!topic->writer.has_stepped && now_ns < topic->writer.append_ns)
            topic->writer.append_ns = first_time_behind(&topic->writer, now_ns);
        topic->writer.has_stepped = true;
        pthread_mutex_lock(&topic->lock);
        now_ns = topic_now_locked(topic, now_ns);
        pthread_mutex_unlock(&topic->lock);
    }
    topic->writer.append_ns = max_u64(topic->writer.append_ns, now_ns);
    return topic->writer.append_ns;
}
