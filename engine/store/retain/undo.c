#include "store/retain/undo.h"

#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_undo.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "store/consume/group_cursor.h"
#include "store/consume/group_table.h"
#include "store/files/must.h"
#include "store/topic/retention_notes.h"
#include "store/topic/topic_table.h"

#define MS_NS UINT64_C(1000000)
#define TIGHT_NS (60000 * MS_NS)
#define AWAITED_LOOK_NS (60000 * MS_NS)
#define AWAITED_RANK (UINT64_C(1) << 63) /* above every time */
#define LOW_DISK_PERCENT 15U
/* Finding a horizon visits every block, so each time frees at least this part, up to UNDO_HEADROOM_BYTES. */
#define MARGIN_SHARE 16U
/* Several logs may share a low disk, and each sees all that is missing. So each frees at most this part at a time. */
#define STEP_SHARE 8U
/* An unlinked topic stays in memory however small it is, so their number has a limit, which grows with undo_bytes. */
#define BYTES_PER_UNLINKED (UINT64_C(64) << 10)
#define UNLINKED_LIMIT_MIN (WALRUS_UNDO_BYTES_DEFAULT / BYTES_PER_UNLINKED)

bool undo_applies_locked(const struct walrus_topic *topic)
{
    struct walrus_log *log = topic->log;
    if (!log_undo_is_on(log))
        return false;
    if (retention_is_default_locked(topic))
        return true;
    /* A group that has never been used may be about to read this queue. */
    return retention_in_force_locked(topic).mode == WALRUS_RETAIN_CONSUMED &&
           (topic->undo.awaits_group || atomic_load(&log_groups(log)->unused_count) > 0);
}

void undo_mark_locked(struct walrus_topic *topic, size_t count, uint64_t now_ns)
{
    MUST(count <= topic->blocks.count);
    while (topic->undo.block_count > count)
        (void)retention_unmark_locked(topic, topic->blocks.items[topic->undo.block_count - 1]);
    for (size_t i = topic->undo.block_count; i < count; i++) {
        /* Distinct times let a horizon fall between any two blocks. */
        uint64_t before_ns = i > 0 ? topic->blocks.items[i - 1]->consumed_ns : UNDO_EXPIRED_NS;
        topic->blocks.items[i]->consumed_ns = max_u64(min_u64(now_ns, INT64_MAX), before_ns + 1);
        atomic_fetch_add(&topic->log->undo.consumed_bytes, topic->blocks.items[i]->disk_bytes);
    }
    topic->undo.block_count = count;
}

size_t undo_expired_locked(const struct walrus_topic *topic, uint64_t horizon_ns)
{
    uint64_t most = topic->log->options.topic_bytes_max;
    uint64_t used = topic->blocks.bytes;
    /* A replica cannot free anything in the middle of an append, so it keeps room ahead. */
    if (topic->log->is_replica)
        most -= most / 4;
    size_t count = 0;
    for (; count < topic->undo.block_count; count++) {
        const struct block *block = topic->blocks.items[count];
        bool has_expired = block->consumed_ns <= max_u64(horizon_ns, UNDO_EXPIRED_NS);
        bool is_over_limit = most > 0 && used > most;
        if (!has_expired && !is_over_limit)
            break;
        MUST(block->consumed_ns != 0); /* only undo keeps it */
        used -= block->disk_bytes;
    }
    return count;
}

bool undo_disk_is_tight(struct walrus_log *log)
{
    uint64_t free_bytes = 0, now_ns = clock_monotonic_ns();
    if (log->is_replica || !log_undo_is_on(log) || log->io->ops->free_bytes(log->io, &free_bytes) < 0)
        return false;
    free_bytes -= min_u64(free_bytes, log->options.free_bytes_min);
    if (free_bytes < log->options.block_bytes_max)
        atomic_store(&log->undo.tight_until_ns, now_ns + TIGHT_NS);
    else if (free_bytes >= UNDO_HEADROOM_BYTES)
        atomic_store(&log->undo.tight_until_ns, 0);
    return now_ns < atomic_load(&log->undo.tight_until_ns);
}

static uint64_t time_limit_ns(const struct walrus_log *log)
{
    return log_undo_is_on(log) ? min_u64(atomic_load(&log->undo.time_ms), UINT64_MAX / MS_NS) * MS_NS : 0;
}

uint64_t undo_horizon_by_time(const struct walrus_log *log, uint64_t now_ns)
{
    uint64_t limit_ns = time_limit_ns(log);
    return limit_ns == 0 ? UNDO_HELD_NS - 1 : min_u64(now_ns - min_u64(now_ns, limit_ns), AWAITED_RANK - 1);
}

uint64_t undo_expiry_ns(const struct walrus_log *log, uint64_t since_ns)
{
    return since_ns + min_u64(time_limit_ns(log), UINT64_MAX - since_ns);
}

static bool is_awaited_locked(const struct walrus_topic *topic)
{
    if (topic->first.sequence >= topic->visible.sequence)
        return false;
    for (const struct group_cursor *cursor = topic->cursors; cursor; cursor = cursor->next) {
        const bool follows =
            atomic_load(&topic->was_rotated) || strncmp(cursor->group->name, "copy:", strlen("copy:")) == 0;
        if (follows && atomic_load(&cursor->exists) && !atomic_load(&cursor->group->deleted) &&
            atomic_load(&cursor->durable_sequence) < topic->visible.sequence)
            return true;
    }
    return false;
}

/* 0 unless the topic is unlinked. */
static uint64_t rank_locked(const struct walrus_topic *topic)
{
    const uint64_t since_ns = topic->undo.since_ns;
    return since_ns != 0 && is_awaited_locked(topic) ? since_ns | AWAITED_RANK : since_ns;
}

static bool is_too_large(const struct walrus_topic *topic, uint64_t rank)
{
    return rank != 0 && rank < AWAITED_RANK && topic->undo.bytes > atomic_load(&topic->log->undo.bytes_max);
}

uint64_t undo_next_look_ns_locked(const struct walrus_topic *topic)
{
    if (topic->undo.since_ns == 0)
        return UINT64_MAX;
    const uint64_t expiry_ns = undo_expiry_ns(topic->log, topic->undo.since_ns);
    if (!is_awaited_locked(topic))
        return expiry_ns;
    return max_u64(expiry_ns, clock_realtime_ns() + min_u64(time_limit_ns(topic->log), AWAITED_LOOK_NS));
}

bool undo_is_due(struct walrus_topic *topic, uint64_t horizon_ns, bool takes_too_large)
{
    pthread_mutex_lock(&topic->lock);
    const uint64_t rank = rank_locked(topic);
    const bool is_due = rank != 0 && (rank <= horizon_ns || (takes_too_large && is_too_large(topic, rank)));
    pthread_mutex_unlock(&topic->lock);
    return is_due;
}

struct kept {
    uint64_t since_ns;
    uint64_t amount; /* bytes, or 1 if topics are counted */
};

enum { CONSUMED = 1, UNLINKED = 2, COUNTED = 4 /* each unlinked topic has the amount 1 */ };

struct survey {
    unsigned kinds;
    struct kept *items;
    size_t count;
    size_t capacity;
    bool has_too_large;
};

static bool survey_add(struct survey *survey, uint64_t since_ns, uint64_t amount)
{
    if (!ARRAY_RESERVE(&survey->items, &survey->capacity, survey->count + 1))
        return false;
    survey->items[survey->count++] = (struct kept){since_ns, amount};
    return true;
}

static enum walrus_code survey_topic(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct survey *survey = context;
    bool added = true;
    pthread_mutex_lock(&topic->lock);
    if ((survey->kinds & UNLINKED) && topic->undo.since_ns != 0 && topic->undo.since_ns != UNDO_HELD_NS) {
        const uint64_t rank = rank_locked(topic);
        added = survey_add(survey, rank, survey->kinds & COUNTED ? 1 : topic->undo.bytes);
        survey->has_too_large |= !(survey->kinds & COUNTED) && is_too_large(topic, rank);
    }
    for (size_t i = 0; added && (survey->kinds & CONSUMED) && i < topic->undo.block_count; i++)
        added = survey_add(survey, topic->blocks.items[i]->consumed_ns, topic->blocks.items[i]->disk_bytes);
    pthread_mutex_unlock(&topic->lock);
    return added ? WALRUS_OK : error_set(error, WALRUS_E_NO_MEMORY, 0, "out of memory");
}

static int by_time(const void *a, const void *b)
{
    uint64_t x = ((const struct kept *)a)->since_ns;
    uint64_t y = ((const struct kept *)b)->since_ns;
    return (x > y) - (x < y);
}

static uint64_t horizon_of(struct survey *survey, uint64_t amount)
{
    uint64_t horizon_ns = 0;
    if (survey->count > 1)
        qsort(survey->items, survey->count, sizeof(*survey->items), by_time);
    for (size_t i = 0; i < survey->count && amount > 0; i++) {
        horizon_ns = survey->items[i].since_ns;
        amount -= min_u64(amount, survey->items[i].amount);
    }
    return horizon_ns;
}

/* Extends the plan so that it frees `amount` of these kinds, or else all of them. Returns false if it finds nothing. */
static bool plan_to_free(struct walrus_log *log, unsigned kinds, uint64_t amount, struct undo_plan *plan)
{
    struct survey survey = {.kinds = kinds};
    uint64_t horizon_ns = 0;
    if (topic_table_each(&log->names, survey_topic, &survey, NULL) == WALRUS_OK && !survey.has_too_large)
        horizon_ns = horizon_of(&survey, amount);
    free(survey.items);
    plan->takes_too_large |= survey.has_too_large;
    if (kinds & CONSUMED)
        plan->consumed_ns = max_u64(plan->consumed_ns, horizon_ns);
    if (kinds & UNLINKED)
        plan->unlinked_ns = max_u64(plan->unlinked_ns, horizon_ns);
    return horizon_ns != 0 || survey.has_too_large;
}

static uint64_t surplus_of(const struct walrus_log *log, const _Atomic uint64_t *kept_bytes)
{
    const uint64_t kept = atomic_load(kept_bytes);
    return kept - min_u64(kept, atomic_load(&log->undo.bytes_max));
}

bool undo_depends_on_disk(const struct walrus_log *log)
{
    return surplus_of(log, &log->undo.consumed_bytes) > 0 || surplus_of(log, &log->undo.deleted_bytes) > 0;
}

/* How much must go so that the disk is not low. What has been given up already may still be held, and counts as free.
 */
static uint64_t shortfall_bytes(struct walrus_log *log)
{
    struct io *directory = log->room.ballast.io;
    const uint64_t leaving = atomic_load(&log->undo.leaving_bytes);
    uint64_t free_bytes = 0;
    uint64_t missing = atomic_load(&log->undo.missing_on_a_node_bytes);
    if (directory->ops->total_bytes && directory->ops->free_bytes(directory, &free_bytes) == 0) {
        const uint64_t wanted = directory->ops->total_bytes(directory) / 100 * LOW_DISK_PERCENT;
        missing = max_u64(missing, wanted - min_u64(wanted, free_bytes));
    }
    return missing - min_u64(missing, leaving);
}

/* A busy queue keeps a small disk tight. The janitor then frees as much of the consumed blocks as undo has gained. */
static bool consumed_can_give_way(struct walrus_log *log, uint64_t bytes)
{
    uint64_t free_bytes = 0;
    return bytes <= atomic_load(&log->undo.consumed_bytes) && log->io->ops->free_bytes(log->io, &free_bytes) == 0 &&
           free_bytes >= log->options.block_bytes_max; /* keeping the topic may rewrite the catalog */
}

bool undo_has_room_for(struct walrus_log *log, uint64_t bytes)
{
    if (!log_undo_is_on(log) || (undo_disk_is_tight(log) && !consumed_can_give_way(log, bytes)))
        return false;
    return log->is_replica || bytes <= atomic_load(&log->undo.bytes_max) ||
           shortfall_bytes(log) <= atomic_load(&log->undo.consumed_bytes);
}

static uint64_t with_margin(const struct walrus_log *log, uint64_t bytes)
{
    return max_u64(bytes, min_u64(log_undo_bytes(log) / MARGIN_SHARE, UNDO_HEADROOM_BYTES));
}

static bool plan_for_low_disk(struct walrus_log *log, struct undo_plan *plan)
{
    const uint64_t shortfall = undo_depends_on_disk(log) ? shortfall_bytes(log) : 0;
    if (shortfall == 0)
        return false;
    const uint64_t step = max_u64(log_undo_bytes(log) / STEP_SHARE, UNDO_HEADROOM_BYTES);
    const uint64_t bytes = min_u64(with_margin(log, shortfall), step);
    const uint64_t deleted = surplus_of(log, &log->undo.deleted_bytes);
    const uint64_t consumed =
        deleted > 0 ? atomic_load(&log->undo.consumed_bytes) : surplus_of(log, &log->undo.consumed_bytes);
    if (consumed > 0)
        return plan_to_free(log, CONSUMED, min_u64(bytes, consumed), plan);
    return plan_to_free(log, UNLINKED, min_u64(bytes, deleted), plan);
}

static bool plan_for_appends(struct walrus_log *log, uint64_t needed_bytes, struct undo_plan *plan)
{
    const uint64_t consumed = atomic_load(&log->undo.consumed_bytes);
    bool gives_way = consumed > 0 && plan_to_free(log, CONSUMED, with_margin(log, needed_bytes), plan);
    if (needed_bytes > consumed && atomic_load(&log->undo.deleted_bytes) > 0)
        gives_way |= plan_to_free(log, UNLINKED, with_margin(log, needed_bytes - consumed), plan);
    return gives_way;
}

static enum walrus_code tell_if_giving_way(struct walrus_topic *topic, void *any_plan, struct walrus_error *error)
{
    (void)error;
    const struct undo_plan *plan = any_plan;
    const bool is_purged = undo_is_due(topic, plan->unlinked_ns, plan->takes_too_large);
    pthread_mutex_lock(&topic->lock);
    const bool is_trimmed = plan->consumed_ns != 0 && undo_expired_locked(topic, plan->consumed_ns) > 0;
    pthread_mutex_unlock(&topic->lock);
    if (is_purged || is_trimmed)
        atomic_load (&topic->log->undo.notice)(topic->name, is_purged);
    return WALRUS_OK;
}

struct undo_plan undo_plan(struct walrus_log *log, uint64_t needed_bytes)
{
    struct undo_plan plan = {0};
    bool gives_way = plan_for_low_disk(log, &plan);
    if (needed_bytes > 0)
        gives_way |= plan_for_appends(log, needed_bytes, &plan);
    if (gives_way && atomic_load(&log->undo.notice))
        (void)topic_table_each(&log->names, tell_if_giving_way, &plan, nullptr);

    const uint64_t limit = max_u64(atomic_load(&log->undo.bytes_max) / BYTES_PER_UNLINKED, UNLINKED_LIMIT_MIN);
    const uint64_t count = atomic_load(&log->undo.deleted_count);
    if (count > limit)
        (void)plan_to_free(log, UNLINKED | COUNTED, count - limit + limit / MARGIN_SHARE, &plan);
    return plan;
}
