#include "store/topic/directory_space.h"

#include "base/bytes.h"
#include "store/files/must.h"

/* Appends may get this part of a budget ahead of the packer and the janitor. */
constexpr uint64_t OVERRUN_SHARE = 16;
constexpr uint64_t OVERRUN_BYTES_MIN = 256 << 10;
/* A topic's last block is fully reserved and never freed, so it gets at most this part of what the topic may keep. */
constexpr uint64_t BLOCK_SHARE = 16;
constexpr uint64_t BLOCK_BYTES_MIN = 128 << 10; /* smaller blocks make poor packs */

static thread_local const struct walrus_log *overrun_log;

bool directory_space_expects_packs(const struct walrus_log *log)
{
    return packer_is_on(&log->packer) && !atomic_load(&log->segments.cannot_punch) &&
           !atomic_load(&log->syncs.any_failed);
}

uint64_t directory_space_settled_bytes(const struct walrus_log *log, const struct directory_space *space)
{
    const uint64_t bytes = atomic_load(&space->bytes);
    return directory_space_expects_packs(log) ? bytes - min_u64(bytes, atomic_load(&space->waiting_bytes)) : bytes;
}

uint64_t directory_space_waiting_locked(const struct walrus_topic *topic)
{
    if (topic->packing.waiting_bytes == 0)
        return 0;
    const struct block *last = topic->blocks.items[topic->blocks.count - 1];
    return topic->packing.waiting_bytes - (block_waits_for_packing(last) ? last->disk_bytes : 0);
}

/* 0 without a budget. */
static uint64_t allowed_bytes(const struct directory_space *space)
{
    const uint64_t limit = atomic_load(&space->limit_bytes);
    return limit == 0 ? 0 : max_u64(limit, atomic_load(&space->ceiling_bytes));
}

static void count_as_locked(struct walrus_topic *topic, uint64_t bytes, uint64_t waiting_bytes)
{
    struct topic_share *share = &topic->share;
    MUST(waiting_bytes <= bytes);
    const bool has_grown = bytes > share->bytes || bytes - waiting_bytes > share->bytes - share->waiting_bytes;
    for (struct directory_space *space = share->directory; space; space = space->above) {
        MUST(atomic_load(&space->bytes) >= share->bytes);
        atomic_fetch_add(&space->waiting_bytes, waiting_bytes - share->waiting_bytes);
        atomic_fetch_add(&space->bytes, bytes - share->bytes);
        const uint64_t allowed = allowed_bytes(space);
        if (has_grown && allowed != 0 && directory_space_settled_bytes(topic->log, space) > allowed)
            janitor_note_budgets(&topic->log->janitor);
    }
    share->bytes = bytes;
    share->waiting_bytes = waiting_bytes;
}

void directory_space_recount_locked(struct walrus_topic *topic)
{
    count_as_locked(topic, topic->blocks.bytes, directory_space_waiting_locked(topic));
}

void directory_space_enter_locked(struct walrus_topic *topic, struct directory_space *space)
{
    count_as_locked(topic, 0, 0);
    topic->share = (struct topic_share){.directory = space};
    directory_space_recount_locked(topic);
}

enum space_level directory_space_level_locked(const struct walrus_topic *topic)
{
    enum space_level level = SPACE_WITHIN;
    for (const struct directory_space *space = topic->share.directory; space; space = space->above) {
        const uint64_t allowed = allowed_bytes(space);
        const uint64_t bytes = atomic_load(&space->bytes);
        if (allowed == 0 || bytes <= allowed)
            continue;
        if (bytes - allowed > max_u64(allowed / OVERRUN_SHARE, OVERRUN_BYTES_MIN))
            return SPACE_OVERRUN;
        level = SPACE_EXCEEDED;
    }
    return level;
}

uint64_t directory_space_block_bytes_locked(const struct walrus_topic *topic)
{
    const uint64_t topic_count = max_u64(atomic_load(&topic->log->names.topic_count), 1);
    uint64_t most = UINT64_MAX;
    for (const struct directory_space *space = topic->share.directory; space; space = space->above) {
        const uint64_t limit = atomic_load(&space->limit_bytes);
        const uint64_t kept_bytes = max_u64(min_u64(topic->blocks.bytes, limit), limit / topic_count);
        if (limit != 0)
            most = min_u64(most, max_u64(kept_bytes / BLOCK_SHARE, BLOCK_BYTES_MIN));
    }
    return most;
}

void directory_space_note_overrun(struct walrus_log *log)
{
    overrun_log = log;
}

bool directory_space_take_overrun(struct walrus_log *log)
{
    if (overrun_log != log)
        return false;
    overrun_log = nullptr;
    return true;
}
