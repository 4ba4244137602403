#include "store/pack/last_block.h"

#include "base/bytes.h"
#include "store/state/log_state.h"
#include "store/topic/block_size.h"

#define MINUTE_NS UINT64_C(60000000000)
#define IDLE_DELAYS 6U
#define IDLE_SPANS 2U
#define LONG_PAUSE_NS (MINUTE_NS * 60 * 36) /* longer than the pause of a daily job */
#define OVERSIZED_FACTOR 2U                 /* of the quiet size */
#define OVERSIZED_AGE_NS (MINUTE_NS * 10)
#define SMALL_BLOCK_BYTES ((uint64_t)64 << 10)
#define SMALL_BLOCKS_MAX 3U /* every topic begins with two */
#define RECENT_BLOCKS 256U

static uint64_t later_by(uint64_t time_ns, uint64_t duration_ns)
{
    return min_u64(time_ns, INT64_MAX) + min_u64(duration_ns, INT64_MAX);
}

static bool has_few_small_blocks(const struct walrus_topic *topic)
{
    const struct topic_blocks *blocks = &topic->blocks;
    uint64_t small_bytes = min_u64(SMALL_BLOCK_BYTES, topic->log->options.block_bytes_max);
    unsigned count = 0;
    for (size_t i = blocks->count - min_u64(blocks->count, RECENT_BLOCKS); i + 1 < blocks->count; i++) {
        if (blocks->items[i]->bytes < small_bytes && ++count > SMALL_BLOCKS_MAX)
            return false;
    }
    return true;
}

static uint64_t due_by_idleness_ns(const struct walrus_topic *topic, const struct block *last, uint64_t delay_ns)
{
    const struct topic_blocks *blocks = &topic->blocks;
    uint64_t since_ns = blocks->items[blocks->count - min_u64(blocks->count, 2)]->created_ns;
    uint64_t newest_ns = max_u64(topic->visible.time_ns, since_ns);
    uint64_t pause_ns = IDLE_SPANS * min_u64(newest_ns - since_ns, INT64_MAX);
    if (atomic_load(&last->end_place) >= block_size_quiet_locked(topic))
        pause_ns = 0;
    else if (has_few_small_blocks(topic))
        pause_ns = min_u64(pause_ns, LONG_PAUSE_NS);
    return later_by(newest_ns, max_u64(pause_ns, IDLE_DELAYS * delay_ns));
}

uint64_t last_block_due_ns_locked(const struct walrus_topic *topic, uint64_t delay_ns)
{
    if (delay_ns == 0)
        return 0;
    const struct block *last = topic->blocks.items[topic->blocks.count - 1];
    uint64_t idle_ns = due_by_idleness_ns(topic, last, delay_ns);
    if (last->bytes <= OVERSIZED_FACTOR * block_size_quiet_locked(topic))
        return idle_ns;
    uint64_t old_ns = later_by(last->created_ns, max_u64(OVERSIZED_AGE_NS, IDLE_DELAYS * delay_ns));
    /* The topic's own entries prove the age, so it does not matter whether more are coming. */
    if (topic->visible.time_ns >= old_ns)
        return 0;
    return min_u64(idle_ns, old_ns);
}
