#include "store/retain/budget_survey.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/siphash.h"
#include "store/files/must.h"
#include "store/retain/job_hold.h"
#include "store/retain/letter_hold.h"
#include "store/retain/retention.h"
#include "store/topic/eras.h"
#include "store/topic/former_names.h"

/* ---- finding the topics ---- */

static uint64_t family_locked(const struct table_node *parent, const struct table_node *node)
{
    const char *name = parent->partitions != 0 ? parent->name : former_names_rotation_of_locked(node->topic);
    if (!name)
        name = node->name;
    return siphash((struct bits128){node->topic->log->log_id, 0}, name, strlen(name)).low;
}

static bool collect_locked(struct budget_survey *survey, const struct table_node *parent)
{
    for (const struct table_node *node = parent->children; node; node = node->next) {
        if (!node->topic) {
            if (!collect_locked(survey, node))
                return false;
            continue;
        }
        if (!ARRAY_RESERVE(&survey->topics, &survey->topic_capacity, survey->topic_count + 1))
            return false;
        topic_acquire(node->topic);
        survey->topics[survey->topic_count++] =
            (struct surveyed_topic){.topic = node->topic, .family = family_locked(parent, node)};
        /* A rename or a new retention ends this, so none can slip in between here and the cut. */
        pthread_mutex_lock(&node->topic->lock);
        node->topic->share.is_surveyed = true;
        pthread_mutex_unlock(&node->topic->lock);
    }
    return true;
}

/* ---- measuring them ---- */

/* The entries before this one go anyway. The janitor of a single log has freed them already. */
static uint64_t first_kept_by_rule(struct walrus_topic *topic, uint64_t now_ns)
{
    return topic->log->is_replica ? retention_first_kept(topic, now_ns, 0) : 0;
}

/* The first entry that a budget must leave. Sets the reason for that. */
static uint64_t first_held_locked(struct surveyed_topic *surveyed)
{
    const struct walrus_topic *topic = surveyed->topic;
    if (!retention_yields_to_budget_locked(topic)) {
        surveyed->reason = topic_is_queue(topic) ? WALRUS_BUDGET_JOBS_STAY : WALRUS_BUDGET_RULE_KEEPS;
        return 0;
    }
    surveyed->reason = WALRUS_BUDGET_JOBS_STAY;
    return job_hold_first_known_locked(topic);
}

static bool measure_locked(struct budget_survey *survey, struct surveyed_topic *surveyed, uint64_t first_kept,
                           bool counts_waiting)
{
    struct walrus_topic *topic = surveyed->topic;
    const struct topic_blocks *blocks = &topic->blocks;
    const struct walrus_retention retention = retention_in_force_locked(topic);
    const uint64_t first_held = first_held_locked(surveyed);
    uint64_t end_ns = 0;
    bool follows_waiting = false;
    first_kept = max_u64(first_kept, max_u64(topic->first.sequence, topic->share.cut_sequence));
    surveyed->age_limit_ms = retention.mode == WALRUS_RETAIN_AGE ? retention.limit : 0;
    if (!ARRAY_RESERVE(&survey->blocks, &survey->block_capacity, survey->block_count + blocks->count + 1))
        return false;
    for (size_t i = 0; i + 1 < blocks->count; i++) {
        const struct block *block = blocks->items[i];
        const struct block *next = blocks->items[i + 1];
        if (next->first_sequence <= first_kept)
            continue;
        if (!counts_waiting && block_waits_for_packing(block)) {
            follows_waiting = true;
            continue;
        }
        surveyed->bytes += block->disk_bytes;
        const bool has_newest_entry = next->first_sequence >= topic->visible.sequence;
        if (has_newest_entry || follows_waiting)
            continue;
        if (next->first_sequence > first_held) {
            surveyed->held_bytes += block->disk_bytes;
            continue;
        }
        end_ns = max_u64(end_ns, eras_to_clock_locked(topic, next->created_ns));
        survey->blocks[survey->block_count++] =
            (struct spare_block){surveyed, block->disk_bytes, next->first_sequence, end_ns};
        survey->spare_bytes += block->disk_bytes;
    }
    if (blocks->count > 0)
        surveyed->bytes += blocks->items[blocks->count - 1]->disk_bytes;
    survey->bytes += surveyed->bytes;
    return true;
}

static bool measure(struct budget_survey *survey, struct surveyed_topic *surveyed, struct survey_terms terms)
{
    struct walrus_topic *topic = surveyed->topic;
    const uint64_t first_kept = first_kept_by_rule(topic, terms.now_ns);
    pthread_mutex_lock(&topic->lock);
    if (topic->cursors && topic->blocks.count > 1 && !atomic_load(&topic->letters.has_read_last)) {
        pthread_mutex_unlock(&topic->lock);
        (void)letter_hold_has_letters(topic); /* until then, a reader of the group "default" counts as a worker */
        pthread_mutex_lock(&topic->lock);
    }
    const bool has_memory =
        !topic->share.is_surveyed || measure_locked(survey, surveyed, first_kept, terms.counts_waiting);
    pthread_mutex_unlock(&topic->lock);
    return has_memory;
}

/* ---- the order ---- */

static int compare(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int by_family(const void *a, const void *b)
{
    return compare(((const struct surveyed_topic *)a)->family, ((const struct surveyed_topic *)b)->family);
}

static int by_age(const void *a, const void *b)
{
    const struct spare_block *x = a;
    const struct spare_block *y = b;
    if (x->end_ns != y->end_ns)
        return compare(x->end_ns, y->end_ns);
    if (x->owner != y->owner)
        return compare(x->owner->topic->id, y->owner->topic->id);
    return compare(x->end_sequence, y->end_sequence);
}

static int by_turn(const void *a, const void *b)
{
    const int order =
        compare(((const struct spare_block *)b)->family_bytes, ((const struct spare_block *)a)->family_bytes);
    return order != 0 ? order : by_age(a, b);
}

/* Measures the topics from `*next` on that are of one family, and moves `*next` past them. */
static bool measure_family(struct budget_survey *survey, size_t *next, struct survey_terms terms)
{
    const uint64_t family = survey->topics[*next].family;
    const uint64_t bytes_before = survey->bytes;
    const size_t first_block = survey->block_count;
    for (; *next < survey->topic_count && survey->topics[*next].family == family; ++*next) {
        if (!measure(survey, &survey->topics[*next], terms))
            return false;
    }
    if (survey->block_count - first_block > 1)
        qsort(survey->blocks + first_block, survey->block_count - first_block, sizeof *survey->blocks, by_age);
    uint64_t family_bytes = survey->bytes - bytes_before;
    for (size_t i = first_block; i < survey->block_count; i++) {
        MUST(family_bytes > survey->blocks[i].bytes);
        survey->blocks[i].family_bytes = family_bytes;
        family_bytes -= survey->blocks[i].bytes;
    }
    return true;
}

bool budget_survey_take(struct walrus_log *log, const struct budget_view *view, struct survey_terms terms,
                        struct budget_survey *survey)
{
    *survey = (struct budget_survey){};
    pthread_mutex_lock(&log->names.lock);
    const struct table_node *node = budget_table_find_locked(&log->names, view);
    const bool is_whole = node && collect_locked(survey, node);
    pthread_mutex_unlock(&log->names.lock);
    if (!is_whole)
        return false;
    if (survey->topic_count > 1)
        qsort(survey->topics, survey->topic_count, sizeof *survey->topics, by_family);
    for (size_t next = 0; next < survey->topic_count;) {
        if (!measure_family(survey, &next, terms))
            return false;
    }
    if (survey->block_count > 1)
        qsort(survey->blocks, survey->block_count, sizeof *survey->blocks, by_turn);
    return true;
}

void budget_survey_free(struct budget_survey *survey)
{
    for (size_t i = 0; i < survey->topic_count; i++)
        topic_release(survey->topics[i].topic);
    free(survey->topics);
    free(survey->blocks);
}
