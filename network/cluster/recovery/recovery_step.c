#include "network/cluster/recovery/recovery_step.h"

#include <errno.h>
#include <inttypes.h>

#include "service/base/invariant.h"
#include "service/base/say.h"

#define LOOK_INTERVAL_MS 100
#define ELECTION_TIMEOUTS 3 /* in which a group with a majority elects a leader by itself */
#define PATIENCE_MS 15000   /* for answers that may change; a peer notices within this time that a node is silent */
#define ATTEMPTS_MAX 8

/* The arguments of one step. */
struct step {
    struct recovery *state;
    const struct recovery_event *event;
    uint64_t now_ms;
};

static struct recovery_action end_with(const struct step *step, enum walrus_code code)
{
    struct walrus_error *error = step->state->error;
    if (code != WALRUS_OK && step->state->has_frozen) {
        const struct walrus_error cause = *error;
        (void)service_fail(error, code, cause.system_errno, "%s; writes may fail until this command succeeds",
                           cause.message);
    }
    return (struct recovery_action){RECOVER_END, .code = code};
}

/* ---- beginning a look ---- */

static bool may_wait(const struct step *step, uint64_t end_ms)
{
    return !step->event->is_stopping && step->now_ms < end_ms;
}

static struct recovery_action look(const struct step *step, enum recovery_phase phase, uint64_t delay_ms)
{
    step->state->phase = phase;
    step->state->look_end_ms = step->now_ms + delay_ms + PATIENCE_MS;
    return (struct recovery_action){delay_ms > 0 ? RECOVER_SLEEP : RECOVER_SURVEY, .sleep_ms = delay_ms};
}

/* Gives elections, a node that is restarting and another operator's recovery the time to end. */
static struct recovery_action await_elections(const struct step *step, uint64_t delay_ms)
{
    step->state->phase_end_ms = step->now_ms + delay_ms + ELECTION_TIMEOUTS * step->state->config->election_timeout_ms;
    return look(step, RECOVERY_AWAITING_ELECTIONS, delay_ms);
}

/* Ends an attempt that has failed. */
static struct recovery_action retry_or_end(const struct step *step, enum walrus_code code)
{
    if (code != WALRUS_E_WOULD_BLOCK)
        return end_with(step, code);
    say(SAY_INFO, "the recovery will try again: %s", step->state->error->message);
    /* The delay is random, so that two operators take turns. */
    return await_elections(step, step->event->random % step->state->config->election_timeout_ms);
}

/* ---- an attempt ---- */

/* The first node that the plan gives up against the operator's word, or NULL. */
static const uint64_t *find_forbidden(const struct recovery *state)
{
    const struct recovery_plan *plan = &state->plan;
    for (unsigned i = 0; i < plan->given_up_count; i++) {
        bool is_allowed = false;
        for (unsigned j = 0; j < state->allowed_count; j++)
            is_allowed |= state->allowed[j] == plan->given_up[i];
        if (!is_allowed)
            return &plan->given_up[i];
    }
    return NULL;
}

static enum walrus_code check_allowed(const struct recovery *state)
{
    const uint64_t *id = find_forbidden(state);
    if (id == NULL)
        return WALRUS_OK;
    return service_fail(state->error, WALRUS_E_INVALID, EINVAL,
                        "node %" PRIu64 " has dropped out, and the plan did not give it up; start it again if you can, "
                        "and repeat this command",
                        *id);
}

static struct recovery_action call_node(const struct recovery *state, uint64_t id, const struct peer_call *call)
{
    const struct surveyed_node *node = survey_find_node(&state->survey, id);
    INVARIANT(node != NULL);
    return (struct recovery_action){RECOVER_CALL, .member = &node->member, .call = *call};
}

/* All recoveries ask in the order of the ids, so the first node decides between two of them. */
static struct recovery_action freeze_next(const struct step *step)
{
    struct recovery *state = step->state;
    for (; state->group < state->group_count; state->group++, state->next_node = 0) {
        const struct group_plan *group = &state->plan.groups[state->group];
        const struct peer_call call = {CALL_RECOVERY,
                                       {RECOVERY_FREEZE, group->shard, group->group_id, group->next.number}};
        if (group->need != GROUP_NEEDS_RECOVERY)
            continue;
        state->has_frozen = true;
        if (state->next_node < group->copy_count)
            return call_node(state, group->copies[state->next_node++], &call);
        state->frozen_for[group->shard] = group->next.number;
    }
    /* The logs are compared again after the freeze, because only then they cannot change. */
    return look(step, RECOVERY_COMPARING, 0);
}

static struct recovery_action freeze(const struct step *step, unsigned group_count)
{
    struct recovery *state = step->state;
    memset(state->frozen_for, 0, sizeof state->frozen_for);
    state->phase = RECOVERY_FREEZING;
    state->group_count = group_count;
    state->group = 0;
    state->next_node = 0;
    return freeze_next(step);
}

/* The group of all nodes comes first: it shuts the lost nodes out, and has the current list of shards. */
static struct recovery_action begin_attempt(const struct step *step)
{
    struct recovery *state = step->state;
    const struct recovery_plan *plan = &state->plan;
    if (state->only_plans || !plan->has_work)
        return (struct recovery_action){RECOVER_REPLY};
    if (state->attempts++ == ATTEMPTS_MAX || step->event->is_stopping)
        return end_with(step,
                        service_fail(state->error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                                     "the recovery has not ended; see the nodes' messages, and repeat this command"));
    enum walrus_code code = check_allowed(state);
    if (code != WALRUS_OK)
        return end_with(step, code);
    if (plan->groups[0].need == GROUP_NEEDS_RECOVERY)
        return freeze(step, 1);
    for (unsigned i = 0; i < plan->group_count; i++) {
        if (plan->groups[i].need == GROUP_NEEDS_RECOVERY)
            return freeze(step, plan->group_count);
    }
    return look(step, RECOVERY_FINDING_LOST, 0);
}

static bool is_ours(const struct recovery *state, const struct group_plan *group)
{
    return group->need == GROUP_NEEDS_RECOVERY && state->frozen_for[group->shard] != 0;
}

static struct recovery_action await_leaders(const struct step *step)
{
    const struct recovery *state = step->state;
    bool waits = state->phase == RECOVERY_CONCLUDING;
    for (unsigned i = 0; i < state->plan.group_count; i++)
        waits |= is_ours(state, &state->plan.groups[i]);
    if (waits && may_wait(step, state->phase_end_ms))
        return look(step, RECOVERY_AWAITING_LEADERS, LOOK_INTERVAL_MS);
    return begin_attempt(step);
}

/* The recovery is decided once the winner has stored the generation. */
static struct recovery_action conclude_next(const struct step *step)
{
    struct recovery *state = step->state;
    state->phase = RECOVERY_CONCLUDING;
    for (; state->group < state->plan.group_count; state->group++) {
        const struct group_plan *group = &state->plan.groups[state->group];
        if (!is_ours(state, group))
            continue;
        /*
         * The choice of the winner holds only if every copy was frozen for this recovery when the survey read its log.
         */
        if (group->frozen_for != state->frozen_for[group->shard])
            return retry_or_end(
                step, service_fail(state->error, WALRUS_E_WOULD_BLOCK, EAGAIN, "another recovery is running"));
        const struct report *winner = &group->winner->report;
        struct peer_call call = {CALL_RECOVERY, {RECOVERY_LEAD, group->shard, group->group_id, winner->last_index}};
        call.generation = group->next;
        call.generation.number = group->frozen_for;
        call.generation.id = step->event->random;
        state->next_node = 0;
        return call_node(state, winner->id, &call);
    }
    state->phase_end_ms = step->now_ms + state->config->write_timeout_ms;
    return await_leaders(step);
}

/* A survivor that misses this call hears of the generation from the winner. */
static struct recovery_action tell_next_survivor(const struct step *step)
{
    struct recovery *state = step->state;
    const struct group_plan *group = &state->plan.groups[state->group];
    struct peer_call call = state->action.call;
    call.arguments[0] = RECOVERY_FOLLOW;
    while (state->next_node < group->next.survivor_count) {
        uint64_t id = group->next.survivors[state->next_node++];
        if (id != group->winner->report.id)
            return call_node(state, id, &call);
    }
    state->group++;
    return conclude_next(step);
}

static struct recovery_action take_call(const struct step *step, enum walrus_code code)
{
    uint64_t verb = step->state->action.call.arguments[0];
    if (code != WALRUS_OK && verb != RECOVERY_FOLLOW)
        return retry_or_end(step, code);
    return verb == RECOVERY_FREEZE ? freeze_next(step) : tell_next_survivor(step);
}

/* A shard that another operator has restored meanwhile has another Raft group. */
enum walrus_code recovery_mark_lost(struct layout *layout, void *context, struct walrus_error *error)
{
    const struct recovery_plan *plan = context;
    enum walrus_code code = WALRUS_E_EXISTS;
    (void)error;
    for (const struct group_plan *group = plan->groups; group < plan->groups + plan->group_count; group++) {
        if (group->need != GROUP_IS_LOST || layout->shards[group->shard].group_id != group->group_id)
            continue;
        /* A node that is still a member could come back with a copy. */
        INVARIANT(plan->given_up_count == 0 && group->shard != DIRECTORY_SHARD);
        layout_give_up_copies(&layout->shards[group->shard]);
        code = WALRUS_OK;
    }
    return code;
}

/* Until the other survivors vote, a write is on one disk only. One that has much to copy is not waited for. */
static struct recovery_action await_votes(const struct step *step)
{
    const struct recovery *state = step->state;
    bool is_settled = state->phase == RECOVERY_AWAITING_VOTES;
    for (unsigned i = 0; i < state->plan.group_count; i++)
        is_settled &= state->plan.groups[i].is_settled || state->plan.groups[i].need == GROUP_IS_MISSING;
    if (state->only_plans || is_settled || !may_wait(step, state->phase_end_ms))
        return end_with(step, WALRUS_OK);
    return look(step, RECOVERY_AWAITING_VOTES, LOOK_INTERVAL_MS);
}

/* ---- ending a look ---- */

static struct recovery_action take_failed_look(const struct step *step, enum walrus_code code)
{
    const struct recovery *state = step->state;
    if (state->phase == RECOVERY_AWAITING_VOTES)
        return end_with(step, WALRUS_OK);
    if (code == WALRUS_E_WOULD_BLOCK && state->phase != RECOVERY_FINDING_LOST && may_wait(step, state->look_end_ms))
        return (struct recovery_action){RECOVER_SLEEP, .sleep_ms = LOOK_INTERVAL_MS};
    return state->phase == RECOVERY_AWAITING_ELECTIONS ? end_with(step, code) : retry_or_end(step, code);
}

static struct recovery_action take_look(const struct step *step, enum walrus_code code)
{
    struct recovery *state = step->state;
    if (code != WALRUS_OK)
        return take_failed_look(step, code);
    switch (state->phase) {
    case RECOVERY_AWAITING_ELECTIONS:
        if (state->plan.has_work && may_wait(step, state->phase_end_ms))
            return look(step, RECOVERY_AWAITING_ELECTIONS, LOOK_INTERVAL_MS);
        return begin_attempt(step);
    case RECOVERY_COMPARING:
        state->group = 0;
        code = check_allowed(state);
        return code == WALRUS_OK ? conclude_next(step) : end_with(step, code);
    case RECOVERY_AWAITING_LEADERS:
        return await_leaders(step);
    case RECOVERY_FINDING_LOST:
        /* A member could return with a copy. So no shard counts as lost until all silent nodes have been given up. */
        if (state->plan.given_up_count > 0)
            return look(step, RECOVERY_CHECKING, 0);
        return (struct recovery_action){RECOVER_MARK_LOST};
    case RECOVERY_AWAITING_VOTES:
        return await_votes(step);
    default:
        INVARIANT(state->phase == RECOVERY_CHECKING);
        return begin_attempt(step);
    }
}

static struct recovery_action plan_with_layout(const struct step *step, enum walrus_code code)
{
    struct recovery *state = step->state;
    if (code == WALRUS_OK)
        code = recovery_plan_make(&state->survey, &state->layout, &state->plan, state->error);
    return take_look(step, code);
}

static struct recovery_action take_survey(const struct step *step, enum walrus_code code)
{
    struct recovery *state = step->state;
    /* This survey must be newer than the layout, or a shard that was founded in between would look lost. */
    if (state->phase == RECOVERY_FINDING_LOST)
        return plan_with_layout(step, code);
    if (code == WALRUS_OK)
        code = recovery_plan_make(&state->survey, NULL, &state->plan, state->error);
    if (code != WALRUS_OK || state->survey.widest_shard != DIRECTORY_SHARD)
        return take_look(step, code);
    /* Without a leader, the directory has only this node's last layout. That is good enough for the first attempt. */
    return (struct recovery_action){RECOVER_READ_LAYOUT, .is_current = !state->plan.has_work};
}

/* ---- the step ---- */

static struct recovery_action choose_action(const struct step *step)
{
    struct recovery *state = step->state;
    enum walrus_code code = step->event->code;
    switch (state->action.deed) {
    case RECOVER_BEGIN:
        return await_elections(step, 0);
    case RECOVER_SLEEP:
        return (struct recovery_action){RECOVER_SURVEY};
    case RECOVER_SURVEY:
        return take_survey(step, code);
    case RECOVER_READ_LAYOUT:
        return plan_with_layout(step, code);
    case RECOVER_CALL:
        return take_call(step, code);
    case RECOVER_MARK_LOST:
        return code == WALRUS_OK ? look(step, RECOVERY_CHECKING, 0) : retry_or_end(step, code);
    default:
        INVARIANT(state->action.deed == RECOVER_REPLY);
        state->phase_end_ms = step->now_ms + state->config->write_timeout_ms;
        return await_votes(step);
    }
}

/* The winner's log replaces the logs of the other survivors. */
static void check_lead(const struct recovery *state)
{
    const struct group_plan *group = &state->plan.groups[state->group];
    const struct generation *generation = &state->action.call.generation;
    const struct report *winner = &group->winner->report;
    INVARIANT(generation->id != 0 && generation->number > winner->generation.number);
    INVARIANT(winner->is_loaded && generation_lists(generation, winner->id));
    for (const struct surveyed_node *node = state->survey.nodes; node < state->survey.nodes + state->survey.node_count;
         node++) {
        const struct surveyed_copy *copy = survey_find_copy(node, group->shard, group->group_id);
        /* A copy that is not running may have the newest log. */
        INVARIANT(copy == NULL || copy->is_running);
        if (copy == NULL || !generation_lists(generation, node->member.id))
            continue;
        const struct report *survivor = &copy->report;
        INVARIANT(survivor->promised == generation->number);
        INVARIANT(survivor->last_term < winner->last_term ||
                  (survivor->last_term == winner->last_term && survivor->last_index <= winner->last_index));
        INVARIANT(generation->term - 1 >= survivor->term);
    }
}

static void check_invariants(const struct recovery *state)
{
    const struct recovery_action *action = &state->action;
    if (action->deed != RECOVER_CALL && action->deed != RECOVER_MARK_LOST)
        return;
    /* Nothing changes unless the operator has agreed to what the plan gives up. */
    INVARIANT(!state->only_plans);
    INVARIANT(find_forbidden(state) == NULL);
    if (action->call.arguments[0] == RECOVERY_LEAD)
        check_lead(state);
}

const struct recovery_action *recovery_step(struct recovery *state, const struct recovery_event *event, uint64_t now_ms)
{
    state->action = choose_action(&(struct step){state, event, now_ms});
    check_invariants(state);
    return &state->action;
}
