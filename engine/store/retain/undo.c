#include "store/retain/undo.h"

#include <stdlib.h>

#include <walrus/walrus_undo.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "store/files/must.h"
#include "store/topic/retention_notes.h"
#include "store/topic/topic_table.h"

#define MS_NS UINT64_C(1000000)
#define TIGHT_NS (60000 * MS_NS)
#define MARGIN_SHARE 16u /* finding a horizon visits every topic, so each time frees at least this part */
/* An unlinked topic stays in memory however small it is, so their number has a limit, which grows with undo_bytes. */
#define BYTES_PER_UNLINKED (UINT64_C(64) << 10)
#define UNLINKED_LIMIT_MIN (WALRUS_UNDO_BYTES_DEFAULT / BYTES_PER_UNLINKED)

bool undo_applies_locked(const struct walrus_topic *topic)
{
    return topic->retention.mode == WALRUS_RETAIN_INHERIT && log_undo_is_on(topic->log) &&
           log_retention_is_default(topic->log);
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
    return limit_ns == 0 ? UNDO_HELD_NS - 1 : now_ns - min_u64(now_ns, limit_ns);
}

uint64_t undo_expiry_ns(const struct walrus_log *log, uint64_t since_ns)
{
    return since_ns + min_u64(time_limit_ns(log), UINT64_MAX - since_ns);
}

struct kept {
    uint64_t since_ns;
    uint64_t amount; /* bytes, or 1 if topics are counted */
};

struct survey {
    struct kept *items;
    size_t count;
    size_t capacity;
    bool counts_topics;
    bool skips_too_large;
    uint64_t total; /* of the items */
    uint64_t skipped_bytes;
};

bool undo_is_too_large_locked(const struct walrus_topic *topic)
{
    return topic->undo.since_ns != 0 && topic->undo.since_ns != UNDO_HELD_NS &&
           topic->undo.bytes > atomic_load(&topic->log->undo.bytes_max);
}

static bool survey_add(struct survey *survey, uint64_t since_ns, uint64_t amount)
{
    if (!ARRAY_RESERVE(&survey->items, &survey->capacity, survey->count + 1))
        return false;
    survey->items[survey->count++] = (struct kept){since_ns, amount};
    survey->total += amount;
    return true;
}

static enum walrus_code survey_topic(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct survey *survey = context;
    bool added = true;
    pthread_mutex_lock(&topic->lock);
    if (survey->skips_too_large && undo_is_too_large_locked(topic))
        survey->skipped_bytes += topic->undo.bytes;
    else if (topic->undo.since_ns != 0 && topic->undo.since_ns != UNDO_HELD_NS)
        added = survey_add(survey, topic->undo.since_ns, survey->counts_topics ? 1 : topic->undo.bytes);
    for (size_t i = 0; added && !survey->counts_topics && i < topic->undo.block_count; i++)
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

static uint64_t horizon_that_frees(struct walrus_log *log, uint64_t amount, bool counts_topics)
{
    struct survey survey = {.counts_topics = counts_topics};
    uint64_t horizon_ns = 0;
    if (amount > 0 && topic_table_each(&log->names, survey_topic, &survey, NULL) == WALRUS_OK)
        horizon_ns = horizon_of(&survey, amount);
    free(survey.items);
    return horizon_ns;
}

uint64_t undo_horizon_by_bytes(struct walrus_log *log, uint64_t bytes)
{
    return horizon_that_frees(log, bytes, false);
}

uint64_t undo_horizon_by_count(struct walrus_log *log)
{
    uint64_t limit = max_u64(atomic_load(&log->undo.bytes_max) / BYTES_PER_UNLINKED, UNLINKED_LIMIT_MIN);
    uint64_t count = atomic_load(&log->undo.deleted_count);
    return count > limit ? horizon_that_frees(log, count - limit + limit / MARGIN_SHARE, true) : 0;
}

static uint64_t excess_of(const struct walrus_log *log, uint64_t kept, uint64_t wanted_bytes)
{
    uint64_t excess = max_u64(kept - min_u64(kept, atomic_load(&log->undo.bytes_max)), wanted_bytes);
    return excess > 0 ? min_u64(max_u64(excess, kept / MARGIN_SHARE), kept) : 0;
}

uint64_t undo_excess_bytes(const struct walrus_log *log, uint64_t wanted_bytes)
{
    return excess_of(log, log_undo_bytes(log), wanted_bytes);
}

uint64_t undo_horizon_of_the_rest(struct walrus_log *log, uint64_t wanted_bytes)
{
    struct survey survey = {.skips_too_large = true};
    uint64_t horizon_ns = 0;
    if (undo_excess_bytes(log, wanted_bytes) > 0 &&
        topic_table_each(&log->names, survey_topic, &survey, NULL) == WALRUS_OK) {
        wanted_bytes -= min_u64(wanted_bytes, survey.skipped_bytes);
        horizon_ns = horizon_of(&survey, excess_of(log, survey.total, wanted_bytes));
    }
    free(survey.items);
    return horizon_ns;
}
