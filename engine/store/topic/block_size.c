#include "store/topic/block_size.h"

#include "base/bytes.h"
#include "store/state/log_state.h"

#define GROWTH 4U
#define SECOND_NS UINT64_C(1000000000)
#define FILL_SECONDS 60U
#define QUIET_BYTES_MIN ((uint64_t)88 << 10)
#define QUIET_BYTES_MAX ((uint64_t)1 << 20)
#define QUIET_SHARE 12U /* the quiet size grows by this fraction of the topic's disk space */
#define AFTER_PACK_BYTES_MAX ((uint64_t)64 << 10)

uint64_t block_size_quiet_locked(const struct walrus_topic *topic)
{
    const struct topic_blocks *blocks = &topic->blocks;
    uint64_t finished_bytes = blocks->bytes;
    if (blocks->count > 0)
        finished_bytes -= blocks->items[blocks->count - 1]->disk_bytes;
    return min_u64(QUIET_BYTES_MIN + finished_bytes / QUIET_SHARE, QUIET_BYTES_MAX);
}

uint64_t block_size_after_locked(const struct walrus_topic *topic, const struct block *last, bool is_full)
{
    uint64_t used_bytes = atomic_load(&last->end_place);
    if (last->pack)
        return min_u64(used_bytes, AFTER_PACK_BYTES_MAX);
    uint64_t grown_bytes = is_full ? last->bytes * GROWTH : used_bytes;
    uint64_t now_ns = max_u64(topic->writer.append_ns, last->created_ns);
    uint64_t took_seconds = (now_ns - last->created_ns) / SECOND_NS;
    if (!packer_is_on(&topic->log->packer) || took_seconds < FILL_SECONDS)
        return grown_bytes;
    uint64_t by_rate_bytes = used_bytes * FILL_SECONDS / took_seconds;
    return min_u64(grown_bytes, max_u64(by_rate_bytes, block_size_quiet_locked(topic)));
}
