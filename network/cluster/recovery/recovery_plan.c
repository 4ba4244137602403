#include "network/cluster/recovery/recovery_plan.h"

#include <errno.h>
#include <inttypes.h>

#include "service/base/invariant.h"
#include "network/cluster/replica/majority.h"

/* The running copies of one Raft group that share its newest history. */
struct copies {
    unsigned count;
    const struct surveyed_copy *items[MEMBERS_MAX];
    uint64_t waiting_node; /* one whose copy is not running, or 0 */
    bool has_leader;       /* one calls itself that */
    struct generation newest;
};

const struct surveyed_copy *survey_find_copy(const struct surveyed_node *node, uint64_t shard, uint64_t group_id)
{
    for (unsigned i = 0; i < node->copy_count; i++) {
        if (node->copies[i].shard == shard && node->copies[i].group_id == group_id)
            return &node->copies[i];
    }
    return NULL;
}

const struct surveyed_node *survey_find_node(const struct survey *survey, uint64_t id)
{
    for (unsigned i = 0; i < survey->node_count; i++) {
        if (survey->nodes[i].member.id == id)
            return &survey->nodes[i];
    }
    return NULL;
}

/* Raft's order of logs. A longer log of an earlier term may end in entries that were never committed. */
static bool has_better_log(const struct report *a, const struct report *b)
{
    if (a->last_term != b->last_term)
        return a->last_term > b->last_term;
    return a->last_index > b->last_index;
}

bool recovery_is_ahead(const struct report *a, const struct report *b)
{
    if (a->generation.number != b->generation.number)
        return a->generation.number > b->generation.number;
    return has_better_log(a, b);
}

/* ---- one Raft group ---- */

/* A copy of an older history was given up before, and is about to notice that. */
static enum walrus_code gather(const struct survey *survey, const struct group_plan *group, struct copies *copies,
                               struct walrus_error *error)
{
    const struct surveyed_copy *running[MEMBERS_MAX];
    unsigned count = 0;
    *copies = (struct copies){0};
    for (const struct surveyed_node *node = survey->nodes; node < survey->nodes + survey->node_count; node++) {
        const struct surveyed_copy *copy = survey_find_copy(node, group->shard, group->group_id);
        if (copy != NULL && !copy->is_running)
            copies->waiting_node = node->member.id;
        if (copy == NULL || !copy->is_running)
            continue;
        running[count++] = copy;
        copies->has_leader |= copy->report.is_leader;
        if (copy->report.generation.number > copies->newest.number)
            copies->newest = copy->report.generation;
    }
    for (unsigned i = 0; i < count; i++) {
        const struct report *report = &running[i]->report;
        if (generation_includes(&copies->newest, report->id, &report->generation, report->promised))
            copies->items[copies->count++] = running[i];
        else if (!generation_replaces(&copies->newest, &report->generation))
            return service_fail(error, WALRUS_E_INVALID, EINVAL,
                                "node %" PRIu64 " was recovered apart from the others; stop the nodes of one side",
                                report->id);
    }
    return WALRUS_OK;
}

static bool has_copy_on(const struct copies *copies, uint64_t node)
{
    for (unsigned i = 0; i < copies->count; i++) {
        if (copies->items[i]->report.id == node)
            return true;
    }
    return false;
}

static bool is_frozen(const struct report *report)
{
    return report->promised > report->generation.number;
}

/* A leader that has just lost its majority still calls itself one. */
static void judge(const struct copies *copies, struct group_plan *group)
{
    bool has_leader = false;
    bool any_is_frozen = false;
    bool is_settled = true;
    for (unsigned i = 0; i < copies->count; i++) {
        const struct surveyed_copy *copy = copies->items[i];
        unsigned live = 0;
        for (unsigned j = 0; j < copy->voter_count; j++)
            live += has_copy_on(copies, copy->voters[j]);
        has_leader |= copy->report.is_leader && 2 * live > copy->voter_count;
        any_is_frozen |= is_frozen(&copy->report);
        is_settled &= !copy->report.is_stale && live == copies->count;
    }
    group->need = has_leader && !any_is_frozen ? GROUP_WORKS : GROUP_NEEDS_RECOVERY;
    group->is_settled = group->need == GROUP_WORKS && is_settled;
}

/* Whether the copy would win an election: a majority of its voters runs, and has no better log. */
static bool can_win(const struct copies *copies, const struct surveyed_copy *candidate)
{
    const struct report *own = &candidate->report;
    struct majority majority = majority_of_voters(MAJORITY_ON_LEADER, candidate->voters, candidate->voter_count);
    majority_add(&majority, own->id, own);
    /* No log may lead until it has the entry with which the last recovery's winner began. */
    if (majority.confirming_count == 0 || own->last_term < copies->newest.term)
        return false;
    for (unsigned i = 0; i < copies->count; i++) {
        const struct report *report = &copies->items[i]->report;
        if (!has_better_log(report, own))
            majority_add(&majority, report->id, report);
    }
    return majority_confirms(&majority);
}

/* No timer can tell when an election has failed: the nodes may have other timeouts, slow disks or split votes. */
static bool can_elect(const struct copies *copies)
{
    bool has_candidate = false;
    for (unsigned i = 0; i < copies->count; i++) {
        /* Only a recovery ends a freeze. */
        if (is_frozen(&copies->items[i]->report))
            return false;
        has_candidate |= can_win(copies, copies->items[i]);
    }
    return has_candidate;
}

/* While a leader works, a report's state can be newer than its log only because it was read later. */
static bool has_state_beyond(const struct copies *copies, const struct report *copy, uint64_t index)
{
    return !copies->has_leader && copy->state_index > index;
}

/* Of two equal logs, the one that makes its node the only voter wins. That node would elect itself at a restart. */
static bool beats(const struct surveyed_copy *a, const struct surveyed_copy *b)
{
    if (has_better_log(&a->report, &b->report))
        return true;
    return !has_better_log(&b->report, &a->report) && a->voter_count == 1 && a->voters[0] == a->report.id;
}

/*
 * The best Raft log has every acknowledged entry that any log has. A copy that has lost its Raft log can still have a
 * state beyond that, and then wins instead. NULL if no copy has anything.
 */
static const struct surveyed_copy *choose_winner(const struct copies *copies)
{
    const struct surveyed_copy *best = NULL;
    const struct surveyed_copy *furthest = NULL;
    for (unsigned i = 0; i < copies->count; i++) {
        const struct surveyed_copy *copy = copies->items[i];
        if (!copy->report.is_loaded && copy->report.last_index == 0)
            continue;
        if (best == NULL || beats(copy, best) || (!best->report.is_loaded && !beats(best, copy)))
            best = copy;
        if (furthest == NULL || copy->report.state_index > furthest->report.state_index)
            furthest = copy;
    }
    return best != NULL && has_state_beyond(copies, &furthest->report, best->report.last_index) ? furthest : best;
}

/*
 * A copy follows by the winner's log, so that log must lead to the winner's state. And the copy's own state must be on
 * the way. Its log shows that, or else the winner has applied as much, which it did only after a commit.
 */
static bool can_follow(const struct copies *copies, const struct report *copy, const struct report *winner)
{
    if (has_state_beyond(copies, winner, winner->last_index) || has_better_log(copy, winner))
        return false;
    return !has_state_beyond(copies, copy, copy->last_index) || copy->state_index <= winner->state_index;
}

static uint64_t higher(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static void plan_recovery(const struct copies *copies, struct group_plan *group)
{
    struct generation *next = &group->next;
    const struct report *winner = &group->winner->report;
    *next = (struct generation){.number = copies->newest.number, .term = copies->newest.term};
    next->ancestors[0] = copies->newest.id;
    memcpy(next->ancestors + 1, copies->newest.ancestors, (ANCESTORS_KEPT - 1) * sizeof *next->ancestors);
    group->frozen_for = winner->promised;
    for (unsigned i = 0; i < copies->count; i++) {
        const struct report *report = &copies->items[i]->report;
        group->copies[group->copy_count++] = report->id;
        if (report == winner || can_follow(copies, report, winner))
            next->survivors[next->survivor_count++] = report->id;
        if (!is_frozen(report) || report->promised != winner->promised)
            group->frozen_for = 0;
        next->number = higher(next->number, report->promised);
        next->term = higher(next->term, higher(report->term, report->last_term));
    }
    /*
     * The number exceeds every promise, so that each copy can freeze for it. The term exceeds every survivor's, so that
     * no earlier vote or entry counts against the winner.
     */
    next->number++;
    next->term++;
    INVARIANT(generation_lists(next, winner->id));
}

static enum walrus_code plan_group(const struct survey *survey, bool is_forced, struct group_plan *group,
                                   struct walrus_error *error)
{
    struct copies copies;
    *group = (struct group_plan){.shard = group->shard, .group_id = group->group_id};
    enum walrus_code code = gather(survey, group, &copies, error);
    if (code != WALRUS_OK)
        return code;
    judge(&copies, group);
    if (group->need == GROUP_WORKS && !is_forced)
        return WALRUS_OK;
    if (group->need != GROUP_WORKS && can_elect(&copies))
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                            "a majority of the voters of shard %" PRIu64 " is running, and has not elected a leader "
                            "yet; wait for the election, or see the nodes' messages",
                            group->shard);
    /* That copy's log is unknown. It may have acknowledged entries that all running copies lack. */
    if (copies.waiting_node != 0)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                            "node %" PRIu64 " has a copy of shard %" PRIu64 " that is not running; see its messages, "
                            "or stop that node to give it up",
                            copies.waiting_node, group->shard);
    group->winner = choose_winner(&copies);
    /* Choosing the next best copy would lose entries that still exist, so the operator must decide that. */
    if (group->winner != NULL && !group->winner->report.is_loaded)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                            "node %" PRIu64 " has the newest copy of shard %" PRIu64 ", but it is damaged or its disk "
                            "is full; see its messages, or stop that node to give it up",
                            group->winner->report.id, group->shard);
    group->need = group->winner != NULL ? GROUP_NEEDS_RECOVERY : GROUP_IS_LOST;
    if (group->winner != NULL)
        plan_recovery(&copies, group);
    return WALRUS_OK;
}

/* ---- the whole ---- */

/* A node that one survivor still reaches is running, and only cut off from the node that asks. */
static enum walrus_code check_unheard(const struct survey *survey, uint64_t id, struct walrus_error *error)
{
    for (const struct surveyed_node *node = survey->nodes; node < survey->nodes + survey->node_count; node++) {
        const struct surveyed_copy *copy = survey_find_copy(node, survey->widest_shard, survey->widest_id);
        for (unsigned i = 0; copy != NULL && i < copy->report.heard_count; i++) {
            if (copy->report.heard[i] == id)
                return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                                    "node %" PRIu64 " does not answer this node, but it answers node %" PRIu64
                                    "; repair the network, or stop it",
                                    id, node->member.id);
        }
    }
    return WALRUS_OK;
}

/* A silent node may be a member of any shard. So every recovery removes all of them, from the group of all nodes. */
static enum walrus_code give_up_silent(const struct survey *survey, struct recovery_plan *plan,
                                       struct walrus_error *error)
{
    struct group_plan *widest = &plan->groups[0];
    bool has_silent = false;
    enum walrus_code code = WALRUS_OK;
    for (unsigned i = 0; code == WALRUS_OK && i < survey->node_count; i++) {
        has_silent |= !survey->nodes[i].answers;
        if (!survey->nodes[i].answers)
            code = check_unheard(survey, survey->nodes[i].member.id, error);
    }
    if (code == WALRUS_OK && has_silent)
        code = plan_group(survey, true, widest, error);
    if (code == WALRUS_OK && widest->need == GROUP_IS_LOST)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                            "no node that answers has a sound copy of the cluster's state; start another node, or "
                            "restore a backup");
    for (unsigned i = 0; code == WALRUS_OK && widest->need == GROUP_NEEDS_RECOVERY && i < survey->node_count; i++) {
        if (!generation_lists(&widest->next, survey->nodes[i].member.id))
            plan->given_up[plan->given_up_count++] = survey->nodes[i].member.id;
    }
    return code;
}

static bool has_copy_awaiting_layout(const struct survey *survey, const struct group_plan *group)
{
    for (const struct surveyed_node *node = survey->nodes; node < survey->nodes + survey->node_count; node++) {
        const struct surveyed_copy *copy = survey_find_copy(node, group->shard, group->group_id);
        if (copy != NULL && copy->awaits_layout)
            return true;
    }
    return false;
}

static enum walrus_code add_need(const struct survey *survey, struct group_plan *group, struct recovery_plan *plan,
                                 struct walrus_error *error)
{
    if (group->group_id == 0) {
        group->need = GROUP_IS_MISSING;
        return WALRUS_OK;
    }
    enum walrus_code code = plan_group(survey, false, group, error);
    plan->has_work |= group->need == GROUP_NEEDS_RECOVERY || group->need == GROUP_IS_LOST;
    return code;
}

enum walrus_code recovery_plan_make(const struct survey *survey, const struct layout *layout,
                                    struct recovery_plan *plan, struct walrus_error *error)
{
    struct group_plan *widest = &plan->groups[0];
    *plan = (struct recovery_plan){.group_count = 1};
    *widest = (struct group_plan){.shard = survey->widest_shard, .group_id = survey->widest_id};
    enum walrus_code code = add_need(survey, widest, plan, error);
    for (uint64_t id = FIRST_SHARD; code == WALRUS_OK && layout != NULL && id <= layout->shard_count; id++) {
        const struct layout_shard *place = &layout->shards[id];
        const struct group_plan group = {.shard = id, .group_id = place->group_id};
        /* The shard is new, and the placement finds it another founder. */
        if (place->group_id == 0 && !place->awaits_restore)
            continue;
        /* Such a copy opens only after the directory's recovery. That comes first, and a new plan follows it. */
        if (widest->need == GROUP_NEEDS_RECOVERY && has_copy_awaiting_layout(survey, &group))
            continue;
        plan->groups[plan->group_count] = group;
        code = add_need(survey, &plan->groups[plan->group_count++], plan, error);
    }
    return code == WALRUS_OK && plan->has_work ? give_up_silent(survey, plan, error) : code;
}

static bool covers_copy(const struct recovery_plan *plan, const struct surveyed_copy *copy)
{
    for (const struct group_plan *group = plan->groups; group < plan->groups + plan->group_count; group++) {
        if (group->shard == copy->shard && group->group_id == copy->group_id)
            return true;
    }
    return false;
}

bool recovery_plan_may_be_incomplete(const struct survey *survey, const struct recovery_plan *plan, uint64_t asker)
{
    const struct group_plan *directory = &plan->groups[0];
    if (survey->widest_shard != DIRECTORY_SHARD || directory->need != GROUP_NEEDS_RECOVERY)
        return false;
    for (const struct surveyed_node *node = survey->nodes; node < survey->nodes + survey->node_count; node++) {
        for (unsigned i = 0; i < node->copy_count; i++) {
            const struct surveyed_copy *copy = &node->copies[i];
            const bool has_given_layout = node->member.id == asker && copy->shard == DIRECTORY_SHARD;
            if (has_given_layout && copy->report.state_index < directory->winner->report.last_index)
                return true;
            if (!covers_copy(plan, copy))
                return true;
        }
    }
    return false;
}
