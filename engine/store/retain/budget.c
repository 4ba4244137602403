#include "store/retain/budget.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "store/files/must.h"
#include "store/retain/budget_survey.h"

constexpr uint64_t MARGIN_SHARE = 64;   /* a plan frees this part of a budget more than it must */
constexpr uint64_t SPARED_SHARE = 4;    /* blocks that may go keep this part of a budget */
constexpr uint64_t FULL_DISK_SHARE = 2; /* on a full disk, a budget shrinks to no less than this part */
/* Nothing tells when jobs end. So a budget that is not met gets another plan after a pause, which grows with its cost.
 */
constexpr uint64_t PAUSE_NS = 1'000'000'000;
constexpr uint64_t PAUSE_NS_PER_ITEM = 100'000;
/* A replica's appends cannot wait for its packer, so only this much may wait without counting. */
constexpr uint64_t REPLICA_WAITING_BYTES_MAX = UINT64_C(1) << 30;

/* One call of budget_plan(). */
struct planning {
    struct walrus_log *log;
    const struct budget_errand *errand;
    bool is_retry;       /* the pause is over */
    uint64_t item_count; /* the topics and blocks that it has visited */
    bool has_cut;
    bool needs_retry;
};

/* ---- choosing the blocks ---- */

/* Gives each topic its cut_sequence. Returns the bytes that stay. */
static uint64_t choose_blocks(struct budget_survey *survey, uint64_t limit_bytes, uint64_t target_bytes)
{
    uint64_t freed_bytes = 0;
    for (size_t i = 0; i < survey->block_count; i++) {
        const struct spare_block *block = &survey->blocks[i];
        const bool fits = survey->bytes - freed_bytes <= target_bytes;
        const bool is_spared = survey->spare_bytes - freed_bytes <= limit_bytes / SPARED_SHARE;
        if (fits || is_spared)
            break;
        MUST(block->end_sequence >= block->owner->cut_sequence);
        block->owner->cut_sequence = block->end_sequence;
        block->owner->cut_ns = block->end_ns;
        block->owner->cut_bytes += block->bytes;
        freed_bytes += block->bytes;
    }
    return survey->bytes - freed_bytes;
}

/* What the budget should take after the plan. It is `bytes` or more if nothing is to go. */
static uint64_t target_of(uint64_t bytes, uint64_t limit_bytes, uint64_t room_bytes)
{
    if (room_bytes == 0 && bytes <= limit_bytes)
        return bytes;
    const uint64_t start = min_u64(bytes, limit_bytes);
    const uint64_t step = max_u64(room_bytes, limit_bytes / MARGIN_SHARE);
    return max_u64(start - min_u64(start, step), limit_bytes / FULL_DISK_SHARE);
}

static void give_cuts(const struct budget_survey *survey)
{
    for (size_t i = 0; i < survey->topic_count; i++) {
        const struct surveyed_topic *surveyed = &survey->topics[i];
        struct walrus_topic *topic = surveyed->topic;
        if (surveyed->cut_sequence == 0)
            continue;
        pthread_mutex_lock(&topic->lock);
        if (topic->share.is_surveyed)
            topic->share.cut_sequence = max_u64(topic->share.cut_sequence, surveyed->cut_sequence);
        pthread_mutex_unlock(&topic->lock);
        if (!topic->log->is_replica)
            janitor_note_topic(&topic->log->janitor, topic);
    }
}

/* ---- the outcome ---- */

static uint64_t part_in(const struct surveyed_topic *surveyed, enum walrus_budget_state state)
{
    if (budget_state_has_cuts(state))
        return surveyed->cut_bytes;
    return surveyed->reason == state ? surveyed->held_bytes : 0;
}

static enum walrus_budget_state cause_of_excess(const struct budget_survey *survey)
{
    uint64_t jobs_bytes = 0;
    uint64_t kept_bytes = 0;
    for (size_t i = 0; i < survey->topic_count; i++) {
        jobs_bytes += part_in(&survey->topics[i], WALRUS_BUDGET_JOBS_STAY);
        kept_bytes += part_in(&survey->topics[i], WALRUS_BUDGET_RULE_KEEPS);
    }
    const uint64_t newest_bytes = survey->bytes - survey->spare_bytes - jobs_bytes - kept_bytes;
    if (newest_bytes >= max_u64(jobs_bytes, kept_bytes))
        return WALRUS_BUDGET_TOO_SMALL;
    return jobs_bytes >= kept_bytes ? WALRUS_BUDGET_JOBS_STAY : WALRUS_BUDGET_RULE_KEEPS;
}

static void describe(const struct budget_survey *survey, enum walrus_budget_state state, struct budget_outcome *outcome)
{
    const struct surveyed_topic *chief = nullptr;
    for (size_t i = 0; i < survey->topic_count; i++) {
        if (part_in(&survey->topics[i], state) > (chief ? part_in(chief, state) : 0))
            chief = &survey->topics[i];
    }
    *outcome = (struct budget_outcome){.state = state};
    if (!chief)
        return;
    outcome->oldest_ns = chief->cut_ns;
    outcome->age_limit_ms = chief->age_limit_ms;
    (void)snprintf(outcome->topic, sizeof outcome->topic, "%s", chief->topic->name);
}

/* ---- plans ---- */

static bool counts_waiting(const struct planning *planning, const struct budget_view *view)
{
    const bool is_far_behind =
        planning->log->is_replica && view->used_bytes - view->settled_bytes > REPLICA_WAITING_BYTES_MAX;
    return planning->errand->room_bytes > 0 || is_far_behind || !directory_space_expects_packs(planning->log);
}

/* A limit beyond the size of the disk counts as that size when the disk is full, or it could never give way. */
static uint64_t limit_in_force(const struct planning *planning, const struct budget_view *view)
{
    struct io *io = planning->log->io;
    const uint64_t disk_bytes = planning->errand->room_bytes > 0 && io->ops->total_bytes ? io->ops->total_bytes(io) : 0;
    return disk_bytes > 0 ? min_u64(view->limit_bytes, disk_bytes) : view->limit_bytes;
}

static bool needs_plan(const struct planning *planning, const struct budget_view *view)
{
    const uint64_t bytes = counts_waiting(planning, view) ? view->used_bytes : view->settled_bytes;
    if (planning->errand->room_bytes > 0)
        return bytes > limit_in_force(planning, view) / FULL_DISK_SHARE;
    return bytes > max_u64(view->limit_bytes, planning->is_retry ? 0 : view->ceiling_bytes);
}

static void plan_one(struct planning *planning, struct budget_view *view)
{
    const struct survey_terms terms = {planning->errand->now_ns, counts_waiting(planning, view)};
    struct budget_survey survey;
    if (budget_survey_take(planning->log, view, terms, &survey)) {
        const uint64_t limit = limit_in_force(planning, view);
        const uint64_t left =
            choose_blocks(&survey, limit, target_of(survey.bytes, limit, planning->errand->room_bytes));
        const bool was_met = survey.bytes <= view->limit_bytes;
        const bool is_met = left <= view->limit_bytes;
        give_cuts(&survey);
        if (!is_met)
            describe(&survey, cause_of_excess(&survey), &view->outcome);
        else if (left < survey.bytes)
            describe(&survey, was_met ? WALRUS_BUDGET_SHRINKS : WALRUS_BUDGET_FREES, &view->outcome);
        else if (!budget_state_has_cuts(view->outcome.state))
            view->outcome = (struct budget_outcome){};
        view->used_bytes = view->settled_bytes = left;
        view->ceiling_bytes = is_met ? 0 : left + left / MARGIN_SHARE;
        budget_table_record(planning->log, view);
        planning->has_cut |= left < survey.bytes;
    }
    planning->item_count += survey.topic_count + survey.block_count;
    planning->needs_retry = true; /* also after a cut, which a dead letter or a failure may stop */
    budget_survey_free(&survey);
}

/* A ceiling must not outlast the excess, or the budget could later grow up to it unnoticed. */
static void leave_alone(struct planning *planning, struct budget_view *view)
{
    if (view->ceiling_bytes == 0)
        return;
    if (view->settled_bytes > view->limit_bytes) {
        planning->needs_retry = true;
        return;
    }
    view->ceiling_bytes = 0;
    view->outcome = (struct budget_outcome){};
    budget_table_record(planning->log, view);
}

static bool frees_anything(const struct walrus_log *log)
{
    return atomic_load(&log->names.budget_count) > 0 && !log_is_backup(log) && !log->catalog_damaged;
}

static bool is_pause_over(const struct walrus_log *log)
{
    return clock_monotonic_ns() >= atomic_load(&log->budgets.retry_at_ns);
}

bool budget_is_due(struct walrus_log *log)
{
    return frees_anything(log) && (is_pause_over(log) || budget_table_has_excess(log));
}

bool budget_may_give_way(const struct walrus_log *log)
{
    return frees_anything(log) && clock_monotonic_ns() >= atomic_load(&log->budgets.no_room_until_ns);
}

uint64_t budget_plan(struct walrus_log *log, const struct budget_errand *errand)
{
    if (!frees_anything(log))
        return UINT64_MAX;
    struct planning planning = {.log = log, .errand = errand, .is_retry = is_pause_over(log)};
    struct budget_view *views;
    size_t count;
    planning.needs_retry = !budget_table_list(log, &views, &count);
    for (size_t i = 0; i < count; i++)
        (needs_plan(&planning, &views[i]) ? plan_one : leave_alone)(&planning, &views[i]);
    free(views);

    const uint64_t later_ns = clock_monotonic_ns() + PAUSE_NS + planning.item_count * PAUSE_NS_PER_ITEM;
    /* As after a release of undo, every refused call tries again before it asks for more. */
    if (errand->room_bytes > 0 && planning.has_cut)
        atomic_fetch_add(&log->undo.releases, 1);
    else if (errand->room_bytes > 0)
        atomic_store(&log->budgets.no_room_until_ns, later_ns);
    /* The plans of a busy budget must not put off the retry of another. */
    uint64_t retry_ns = planning.is_retry ? UINT64_MAX : atomic_load(&log->budgets.retry_at_ns);
    if (planning.needs_retry)
        retry_ns = min_u64(retry_ns, later_ns);
    atomic_store(&log->budgets.retry_at_ns, retry_ns);
    return retry_ns;
}
