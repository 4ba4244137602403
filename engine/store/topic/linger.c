#include "store/topic/linger.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "store/files/must.h"
#include "store/state/log_state.h"
#include "store/topic/block_list.h"

#define LINGER_NS (WALRUS_LINGER_MS * UINT64_C(1000000))

/* Ends the first `count` lingering blocks, and returns them as a list in front of `rest`. */
static struct block *drop_locked(struct walrus_topic *topic, size_t count, struct block *rest)
{
    struct topic_linger *linger = &topic->linger;
    struct topic_blocks *blocks = &linger->blocks;
    if (count == 0)
        return rest;
    for (size_t i = count; i-- > 0;) {
        blocks->bytes -= blocks->items[i]->disk_bytes;
        blocks->items[i]->next_gone = rest;
        rest = blocks->items[i];
    }
    blocks->count -= count;
    memmove(blocks->items, blocks->items + count, blocks->count * sizeof(struct block *));
    const struct block *first = blocks->count > 0 ? blocks->items[0] : topic->blocks.items[0];
    linger->first_sequence = max_u64(linger->first_sequence, first->first_sequence);
    linger->first_offset = max_u64(linger->first_offset, first->first_offset);
    return rest;
}

static struct block *drop_all_locked(struct walrus_topic *topic, struct block *rest)
{
    topic->linger.freed_ns = 0;
    return drop_locked(topic, topic->linger.blocks.count, rest);
}

/* How many blocks must go so that the rest fit into the limit, and beside the live ones into topic_bytes_max. */
static size_t count_excess_locked(const struct walrus_topic *topic)
{
    const struct topic_blocks *blocks = &topic->linger.blocks;
    uint64_t quota = topic->log->options.topic_bytes_max;
    uint64_t most = quota > 0 ? quota - min_u64(quota, topic->blocks.bytes) : UINT64_MAX;
    size_t count = 0;
    for (uint64_t bytes = blocks->bytes; bytes > min_u64(most, WALRUS_LINGER_BYTES); count++)
        bytes -= blocks->items[count]->disk_bytes;
    return count;
}

static bool is_held_locked(const struct topic_linger *linger, enum walrus_linger cause)
{
    return linger->holders[1] > 0 || (cause == WALRUS_LINGER_RETENTION && linger->holders[0] > 0);
}

void linger_change_holder(struct walrus_topic *topic, enum walrus_linger from, enum walrus_linger to)
{
    struct topic_linger *linger = &topic->linger;
    pthread_mutex_lock(&topic->lock);
    if (to != WALRUS_LINGER_NONE)
        linger->holders[to == WALRUS_LINGER_TRIMS]++;
    if (from != WALRUS_LINGER_NONE && linger->holders[from == WALRUS_LINGER_TRIMS] > 0)
        linger->holders[from == WALRUS_LINGER_TRIMS]--;
    struct block *gone = is_held_locked(linger, WALRUS_LINGER_RETENTION) ? NULL : drop_all_locked(topic, NULL);
    pthread_mutex_unlock(&topic->lock);
    topic_blocks_release(topic, gone);
}

struct block *linger_take_locked(struct walrus_topic *topic, struct block *freed, enum walrus_linger cause)
{
    struct topic_linger *linger = &topic->linger;
    struct topic_blocks *blocks = &linger->blocks;
    size_t count = 0;
    for (const struct block *block = freed; block; block = block->next_gone)
        count++;
    if (!is_held_locked(linger, cause) || !topic_blocks_reserve(blocks, count))
        return drop_all_locked(topic, freed);
    if (linger->freed_ns == 0) {
        MUST(blocks->count == 0);
        linger->first_sequence = topic->first.sequence;
        linger->first_offset = topic->first.offset;
    }
    linger->freed_ns = max_u64(clock_monotonic_ns(), 1);
    for (struct block *block = freed; block; block = block->next_gone) {
        block->freed_ns = linger->freed_ns;
        blocks->items[blocks->count++] = block;
        blocks->bytes += block->disk_bytes;
        atomic_fetch_add(&topic->log->lingering_bytes, block->disk_bytes);
    }
    janitor_note_topic(&topic->log->janitor, topic);
    return drop_locked(topic, count_excess_locked(topic), NULL);
}

void linger_note_trim(struct walrus_topic *topic)
{
    pthread_mutex_lock(&topic->lock);
    struct block *gone = is_held_locked(&topic->linger, WALRUS_LINGER_TRIMS) ? NULL : drop_all_locked(topic, NULL);
    pthread_mutex_unlock(&topic->lock);
    topic_blocks_release(topic, gone);
}

void linger_expire(struct walrus_topic *topic, bool everything)
{
    const struct topic_linger *linger = &topic->linger;
    pthread_mutex_lock(&topic->lock);
    uint64_t now_ns = clock_monotonic_ns();
    size_t count = count_excess_locked(topic);
    while (count < linger->blocks.count && now_ns - linger->blocks.items[count]->freed_ns >= LINGER_NS)
        count++;
    struct block *gone = everything || now_ns - linger->freed_ns >= LINGER_NS ? drop_all_locked(topic, NULL)
                                                                              : drop_locked(topic, count, NULL);
    pthread_mutex_unlock(&topic->lock);
    topic_blocks_release(topic, gone);
}
