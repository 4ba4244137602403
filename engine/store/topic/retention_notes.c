#include "store/topic/retention_notes.h"

#include "base/bytes.h"
#include "store/topic/table_node.h"

#define GRACE_NS_PER_MS (UINT64_C(1000000) / 5)
#define GRACE_MIN_NS UINT64_C(100000000) /* the janitor looks no more often */

uint64_t retention_grace_ns(uint64_t limit_ms)
{
    return max_u64(min_u64(limit_ms, INT64_MAX / GRACE_NS_PER_MS) * GRACE_NS_PER_MS, GRACE_MIN_NS);
}

struct walrus_retention retention_in_force_locked(const struct walrus_topic *topic)
{
    if (retention_follows_log_locked(topic))
        return log_retention(topic->log);
    return topic->retention.mode == WALRUS_RETAIN_INHERIT ? topic->inherited.retention : topic->retention;
}

uint64_t retention_second_limit_locked(const struct walrus_topic *topic)
{
    return topic->retention.mode == WALRUS_RETAIN_INHERIT ? topic->inherited.retention_bytes : topic->retention_bytes;
}

bool retention_follows_log_locked(const struct walrus_topic *topic)
{
    return topic->retention.mode == WALRUS_RETAIN_INHERIT && topic->inherited.retention.mode == WALRUS_RETAIN_INHERIT;
}

bool retention_has_total_locked(const struct walrus_topic *topic)
{
    if (retention_follows_log_locked(topic))
        return atomic_load(&topic->log->names.root->space.limit_bytes) != 0;
    return topic->retention.mode == WALRUS_RETAIN_INHERIT && topic->inherited.total_bytes != 0;
}

bool retention_yields_to_budget_locked(const struct walrus_topic *topic)
{
    const enum walrus_retention_mode mode = retention_in_force_locked(topic).mode;
    const bool has_limit =
        mode == WALRUS_RETAIN_AGE || mode == WALRUS_RETAIN_BYTES || retention_has_total_locked(topic);
    return has_limit && !atomic_load(&topic->refuses);
}

bool retention_is_default_locked(const struct walrus_topic *topic)
{
    return retention_follows_log_locked(topic) && log_retention_is_default(topic->log);
}

bool retention_has_filled_tail_locked(const struct walrus_topic *topic)
{
    return topic->blocks.count > 0 &&
           topic->blocks.items[topic->blocks.count - 1]->first_sequence < topic->visible.sequence;
}

void retention_note_growth_locked(struct walrus_topic *topic)
{
    const struct walrus_retention retention = retention_in_force_locked(topic);
    const enum walrus_retention_mode mode = retention.mode;
    atomic_store(&topic->block_span_ns, mode == WALRUS_RETAIN_AGE ? retention_grace_ns(retention.limit) : 0);
    if (topic->undo.block_count > 0 || topic->undo.since_ns != 0) {
        janitor_note_topic(&topic->log->janitor, topic);
        return;
    }
    if (topic->blocks.count <= 1 && !retention_has_filled_tail_locked(topic))
        return;
    if (mode == WALRUS_RETAIN_AGE || (topic->blocks.count > 1 && mode != WALRUS_RETAIN_ALL))
        janitor_note_topic(&topic->log->janitor, topic);
}

void retention_note_settings_locked(struct walrus_topic *topic)
{
    topic->share.is_surveyed = false;
    topic->share.cut_sequence = 0;
    retention_note_growth_locked(topic);
}

void retention_note_settings(struct walrus_topic *topic)
{
    pthread_mutex_lock(&topic->lock);
    retention_note_settings_locked(topic);
    pthread_mutex_unlock(&topic->lock);
}

void retention_await_move(struct walrus_topic *topic)
{
    pthread_mutex_lock(&topic->lock);
    bool under_way = topic->first.planned != 0;
    pthread_mutex_unlock(&topic->lock);
    if (!under_way)
        return;
    pthread_mutex_lock(&topic->trim_lock);
    pthread_mutex_unlock(&topic->trim_lock);
}

void retention_note_progress(struct walrus_topic *topic)
{
    pthread_mutex_lock(&topic->lock);
    if (topic->blocks.count > 1 && retention_in_force_locked(topic).mode == WALRUS_RETAIN_CONSUMED)
        janitor_note_topic(&topic->log->janitor, topic);
    pthread_mutex_unlock(&topic->lock);
}

bool retention_wants_none_locked(const struct walrus_topic *topic)
{
    uint64_t consumed;
    return atomic_load(&topic->first.sequence) >= topic->writer.next_sequence ||
           (retention_in_force_locked(topic).mode == WALRUS_RETAIN_CONSUMED &&
            topic->log->hooks.consumed_locked(topic, &consumed) && consumed >= topic->writer.next_sequence);
}

bool retention_unmark_locked(struct walrus_topic *topic, struct block *block)
{
    if (block->consumed_ns == 0)
        return false;
    block->consumed_ns = 0;
    topic->undo.block_count--;
    atomic_fetch_sub(&topic->log->undo.consumed_bytes, block->disk_bytes);
    return true;
}

bool retention_expire_undo(struct walrus_topic *topic, uint64_t bytes)
{
    size_t count = 0;
    uint64_t found = 0;
    pthread_mutex_lock(&topic->lock);
    while (count < topic->undo.block_count && found < bytes)
        found += topic->blocks.items[count++]->disk_bytes;
    if (found >= bytes) {
        while (count > 0)
            topic->blocks.items[--count]->consumed_ns = UNDO_EXPIRED_NS;
        janitor_note_topic(&topic->log->janitor, topic);
    }
    pthread_mutex_unlock(&topic->lock);
    return found >= bytes;
}
