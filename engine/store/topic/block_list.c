#include "store/topic/block_list.h"

#include "base/array.h"
#include "store/files/must.h"
#include "store/state/log_state.h"
#include "store/topic/directory_space.h"

void topic_block_release(struct walrus_topic *topic, struct block *block)
{
    uint32_t references = atomic_fetch_sub(&block->references, 1);
    MUST(references > 0);
    if (references == 1)
        janitor_take_block(&topic->log->janitor, block);
}

void topic_blocks_release(struct walrus_topic *topic, struct block *list)
{
    while (list) {
        struct block *block = list;
        list = block->next_gone;
        topic_block_release(topic, block);
    }
}

bool topic_blocks_reserve(struct topic_blocks *blocks, size_t more)
{
    return ARRAY_RESERVE(&blocks->items, &blocks->capacity, blocks->count + more);
}

size_t topic_blocks_from_index(const struct topic_blocks *blocks, uint64_t index)
{
    return LOWER_BOUND(i, blocks->count, blocks->items[i]->index < index);
}

static void add_to_sums(uint64_t *of_topic, _Atomic uint64_t *of_log, uint64_t bytes, bool came)
{
    *of_topic += came ? bytes : -bytes;
    atomic_fetch_add_explicit(of_log, came ? bytes : -bytes, memory_order_relaxed);
}

static void count_waiting_locked(struct walrus_topic *topic, uint64_t bytes, bool came)
{
    if (atomic_load(&topic->deleted))
        topic->packing.waiting_bytes += came ? bytes : -bytes;
    else
        add_to_sums(&topic->packing.waiting_bytes, &topic->log->waiting_bytes, bytes, came);
}

void topic_set_deleted(struct walrus_topic *topic, bool is_deleted)
{
    pthread_mutex_lock(&topic->lock);
    uint64_t bytes = topic->packing.waiting_bytes;
    if (atomic_exchange(&topic->deleted, is_deleted) != is_deleted)
        atomic_fetch_add_explicit(&topic->log->waiting_bytes, is_deleted ? -bytes : bytes, memory_order_relaxed);
    if (is_deleted)
        directory_space_enter_locked(topic, nullptr);
    pthread_mutex_unlock(&topic->lock);
}

void topic_count_block_locked(struct walrus_topic *topic, const struct block *block, bool came)
{
    struct walrus_log *log = topic->log;
    atomic_fetch_add_explicit(&log->block_count, came ? 1 : -UINT64_C(1), memory_order_relaxed);
    add_to_sums(&topic->blocks.bytes, &log->block_bytes, block->disk_bytes, came);
    if (block->pack) {
        add_to_sums(&topic->packing.packed_bytes, &log->packed_bytes, block->disk_bytes, came);
        add_to_sums(&topic->packing.plain_bytes, &log->packed_plain_bytes, block->bytes, came);
    } else if (block_waits_for_packing(block)) {
        count_waiting_locked(topic, block->disk_bytes, came);
    }
}

/* NULL if the block has left the list. */
static struct block **find_locked(struct walrus_topic *topic, const struct block *block)
{
    size_t i = topic_blocks_from_index(&topic->blocks, block->index);
    return i < topic->blocks.count && topic->blocks.items[i] == block ? &topic->blocks.items[i] : NULL;
}

bool topic_replace_block(struct walrus_topic *topic, struct block *plain, struct block *pack)
{
    MUST(pack->index == plain->index && pack->seed == plain->seed && pack->first_sequence == plain->first_sequence);
    MUST(pack->first_offset == plain->first_offset && pack->previous_index == plain->previous_index);
    MUST(pack->pack && !plain->pack && pack->disk_bytes < plain->disk_bytes);
    pthread_mutex_lock(&topic->lock);
    /* Undo has counted the size of an unlinked topic. */
    struct block **item = atomic_load(&topic->deleted) ? NULL : find_locked(topic, plain);
    if (item) {
        MUST(!plain->is_twin && atomic_load(&plain->references) >= 2); /* the list's and the caller's */
        topic_count_block_locked(topic, pack, true);
        topic_count_block_locked(topic, plain, false);
        pack->newest_ns = plain->newest_ns;
        pack->consumed_ns = plain->consumed_ns;
        if (plain->consumed_ns != 0)
            atomic_fetch_sub(&topic->log->undo.consumed_bytes, plain->disk_bytes - pack->disk_bytes);
        plain->is_twin = true;
        *item = pack;
        directory_space_recount_locked(topic);
    }
    pthread_mutex_unlock(&topic->lock);
    if (item)
        topic_block_release(topic, plain);
    return item != NULL;
}

void topic_leave_plain(struct walrus_topic *topic, struct block *block, bool for_good)
{
    pthread_mutex_lock(&topic->lock);
    if (find_locked(topic, block) && block_waits_for_packing(block)) {
        count_waiting_locked(topic, block->disk_bytes, false);
        block->stays_plain = for_good;
        block->has_failed = !for_good;
        directory_space_recount_locked(topic);
    }
    pthread_mutex_unlock(&topic->lock);
    /* The close then writes a new mark, which spares the next open another try. */
    if (for_good)
        sync_point_note_write(&block->segment->sync);
}
