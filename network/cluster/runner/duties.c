#include "network/cluster/runner/duties.h"

#include <inttypes.h>

#include "service/base/say.h"

#define SETTINGS_PAUSE_MS 500
#define LEVELS_PAUSE_MS 5000
#define ELECTIONS_PER_SEARCH 3
#define SILENT_ELECTIONS 2 /* timeouts after which the leader acts for a member */
#define RETENTION_INTERVALS_PER_CHECK 3

/* The arguments of one step. */
struct turn {
    const struct cluster_config *config;
    struct duties *duties;
    const struct runner_facts *facts;
    uint64_t now_ms;
    struct runner_action *action;
};

static bool act(const struct turn *turn, enum runner_verb verb)
{
    *turn->action = (struct runner_action){verb};
    return true;
}

static bool leads(const struct runner_facts *facts)
{
    const struct replica_view *view = &facts->replica.view;
    return view->role == ROLE_LEADER && !view->stale && view->health == HEALTH_OK;
}

/* ---- members ---- */

/* A voter that is in doubt or unsound may lack entries, so its copy cannot replace another one. */
static bool has_all_wanted(const struct runner_facts *facts, uint64_t own_id)
{
    const struct replica_facts *replica = &facts->replica;
    for (unsigned i = 0; i < facts->place.wanted_count; i++) {
        const struct member *member = view_member(&replica->view, facts->place.wanted[i]);
        if (member == NULL || !member->is_voter)
            return false;
        const struct member_health *health = &replica->health[member - replica->view.members];
        if (member->id != own_id && (!health->answers || health->in_doubt || !health->is_sound))
            return false;
    }
    return facts->place.wanted_count > 0;
}

/* The leader checks this number itself, so nodes with different layouts cannot remove too many between them. */
static uint64_t count_copies_to_keep(const struct runner_facts *facts)
{
    unsigned most = facts->copies < facts->node_count ? facts->copies : facts->node_count;
    return facts->place.wanted_count > most ? facts->place.wanted_count : most;
}

/*
 * A node that was removed from the cluster can still answer for a moment, and then stops for good. It goes before any
 * other member, or the shard could be left with a majority that needs it.
 */
static bool waits_for_removed_voter(const struct runner_facts *facts, uint64_t id)
{
    const struct replica_view *view = &facts->replica.view;
    const struct roster *nodes = &facts->neighbors.roster;
    for (unsigned i = 0; i < view->member_count; i++) {
        if (view->members[i].is_voter && roster_find(nodes, view->members[i].id) == NULL)
            return roster_find(nodes, id) != NULL;
    }
    return false;
}

/*
 * A replica that leaves is deleted. So each wanted node must have a sound copy first, and enough voters must remain for
 * the cluster's number of copies.
 */
bool duties_may_leave(const struct runner_state *state, const struct runner_facts *facts)
{
    const struct replica_view *view = &facts->replica.view;
    const uint64_t own_id = state->config->node_id;
    unsigned others = 0;
    if (layout_wants(&facts->place, own_id) || !has_all_wanted(facts, own_id) || waits_for_removed_voter(facts, own_id))
        return false;
    for (unsigned i = 0; i < view->member_count; i++) {
        if (view->members[i].is_voter && view->members[i].id != own_id)
            others++;
    }
    return view->leader != 0 && others >= count_copies_to_keep(facts);
}

struct peer_call duties_removal(const struct runner_facts *facts, uint64_t member)
{
    return (struct peer_call){CALL_REMOVE, {member, count_copies_to_keep(facts)}};
}

/* A member that runs removes itself, after its node has stopped using it. The leader acts only for silent ones. */
static bool change_silent_member(const struct turn *turn)
{
    const struct runner_facts *facts = turn->facts;
    const struct replica_view *view = &facts->replica.view;
    while (leads(facts) && turn->duties->next_member < view->member_count) {
        const struct member *member = &view->members[turn->duties->next_member++];
        const struct roster_member *known = roster_find(&facts->neighbors.roster, member->id);
        if (member->silent_ms < SILENT_ELECTIONS * turn->config->election_timeout_ms)
            continue;
        *turn->action = (struct runner_action){RUNNER_CHANGE_MEMBER, .call = duties_removal(facts, member->id)};
        if (known != NULL && strcmp(known->address, member->address) != 0 && member->id != view->id) {
            turn->action->call.operation = CALL_MOVE;
            memcpy(turn->action->call.address, known->address, ADDRESS_MAX);
            return true;
        }
        if (!layout_wants(&facts->place, member->id) && has_all_wanted(facts, turn->config->node_id) &&
            !waits_for_removed_voter(facts, member->id))
            return true;
    }
    return false;
}

static bool plan_search(const struct turn *turn)
{
    const struct replica_view *view = &turn->facts->replica.view;
    struct duties *duties = turn->duties;
    bool has_leader = view->leader != 0 && !view->stale;
    duties->searches = !has_leader && duties->search_at_ms != 0 && turn->now_ms >= duties->search_at_ms;
    if (has_leader || duties->searches || duties->search_at_ms == 0)
        duties->search_at_ms = turn->now_ms + ELECTIONS_PER_SEARCH * turn->config->election_timeout_ms;
    return false;
}

/*
 * While this node was down, the shard may have moved to nodes that it does not know as members. The leader need not be
 * a wanted node: it stays until all of those have their copies, which may include this one.
 */
static bool search_leader(const struct turn *turn)
{
    const struct neighbors *neighbors = &turn->facts->neighbors;
    while (turn->duties->searches && turn->duties->next_member < neighbors->roster.count) {
        const unsigned index = turn->duties->next_member++;
        const uint64_t id = neighbors->roster.members[index].id;
        if (!neighbors->answers[index] || id == turn->config->node_id)
            continue;
        *turn->action = (struct runner_action){RUNNER_ASK_MEMBER, .node_id = id};
        memcpy(turn->action->call.address, neighbors->roster.members[index].address, ADDRESS_MAX);
        return true;
    }
    return false;
}

/* ---- the node ---- */

/* Until its first command is applied, the replica may have been removed without knowing it. */
static bool attach(const struct turn *turn)
{
    return turn->facts->replica.has_begun && !turn->duties->has_failed_to_leave && act(turn, RUNNER_ATTACH);
}

static bool start_helpers(const struct turn *turn)
{
    return leads(turn->facts) && turn->facts->directory.is_ready && act(turn, RUNNER_START_HELPERS);
}

/* ---- the directory ---- */

static bool align_levels(const struct turn *turn)
{
    const struct runner_facts *facts = turn->facts;
    return leads(facts) && facts->replica.view.level != facts->directory.level &&
           turn->now_ms >= turn->duties->levels_at_ms && act(turn, RUNNER_ALIGN_LEVELS);
}

static bool end_conversion(const struct turn *turn)
{
    const struct runner_facts *facts = turn->facts;
    return leads(facts) && !facts->directory.is_stalled && !facts->directory.is_ready &&
           act(turn, RUNNER_END_CONVERSION);
}

static bool follows_directory(const struct runner_facts *facts)
{
    return leads(facts) && !facts->directory.is_stalled && facts->directory.is_ready;
}

static bool copy_settings(const struct turn *turn)
{
    const struct runner_facts *facts = turn->facts;
    struct duties *duties = turn->duties;
    if (!follows_directory(facts))
        return false;
    /* A recovery may have taken either of the two back in time, so the names are compared at once. */
    const uint64_t generation_ids[2] = {facts->directory.generation_id, facts->replica.generation_id};
    if (memcmp(generation_ids, duties->generation_ids, sizeof generation_ids) != 0)
        duties->names_at_ms = 0;
    memcpy(duties->generation_ids, generation_ids, sizeof generation_ids);
    duties->checks_names = turn->now_ms >= duties->names_at_ms;
    uint64_t version = facts->directory.settings_version + 1;
    if (!duties->checks_names && (version == duties->settings_version || turn->now_ms < duties->settings_at_ms))
        return false;
    duties->settings_at_ms = turn->now_ms + SETTINGS_PAUSE_MS;
    duties->settings_version = version;
    return act(turn, RUNNER_COPY_SETTINGS);
}

/* A new shard takes names only once it has the cluster's settings and all its copies. */
static bool admit_names(const struct turn *turn)
{
    const struct runner_facts *facts = turn->facts;
    return follows_directory(facts) && !facts->place.takes_names && turn->duties->settings_version != 0 &&
           has_all_wanted(facts, turn->config->node_id) && act(turn, RUNNER_ADMIT_NAMES);
}

static bool check_names(const struct turn *turn)
{
    return follows_directory(turn->facts) && turn->duties->checks_names && act(turn, RUNNER_CHECK_NAMES);
}

/* ---- a turn ---- */

static const struct duty {
    bool (*choose)(const struct turn *turn); /* returns true if it has set the action */
    bool repeats;                            /* until it has no further action */
} all_duties[] = {
    {attach},
    {plan_search},
    {search_leader, .repeats = true},
    {change_silent_member, .repeats = true},
    {start_helpers},
    {align_levels},
    {end_conversion},
    {copy_settings},
    {admit_names},
    {check_names},
};

#define DUTY_COUNT (sizeof all_duties / sizeof all_duties[0])

void duties_begin_turn(struct duties *duties)
{
    duties->next = 0;
    duties->next_member = 0;
    duties->checks_names = false;
    duties->has_failed_to_leave = false;
}

bool duties_next(struct runner_state *state, const struct runner_facts *facts, uint64_t now_ms,
                 struct runner_action *action)
{
    struct duties *duties = &state->duties;
    const struct turn turn = {state->config, duties, facts, now_ms, action};
    while (duties->next < DUTY_COUNT) {
        const struct duty *duty = &all_duties[duties->next];
        bool acts = duty->choose(&turn);
        if (!acts || !duty->repeats) {
            duties->next++;
            duties->next_member = 0;
        }
        if (acts)
            return true;
    }
    return false;
}

/* The rest of the turn depends on the action that has failed. */
static void retry_soon(struct duties *duties, uint64_t now_ms)
{
    duties->next = DUTY_COUNT;
    if (duties->checks_names)
        duties->names_at_ms = now_ms + SETTINGS_PAUSE_MS;
}

void duties_take_result(struct runner_state *state, bool has_succeeded, uint64_t now_ms)
{
    const struct runner_action *action = &state->action;
    struct duties *duties = &state->duties;
    if (action->verb == RUNNER_ASK_MEMBER)
        duties->search_at_ms = now_ms + ELECTIONS_PER_SEARCH * state->config->election_timeout_ms;
    if (action->verb == RUNNER_CHANGE_MEMBER && action->call.operation == CALL_REMOVE && has_succeeded)
        say(SAY_INFO, "removed node %" PRIu64 ", which does not answer; the wanted nodes have their copies",
            action->call.arguments[0]);
    if (action->verb == RUNNER_ALIGN_LEVELS && !has_succeeded)
        duties->levels_at_ms = now_ms + LEVELS_PAUSE_MS;
    if (action->verb == RUNNER_COPY_SETTINGS && !has_succeeded)
        duties->settings_version = 0;
    if (action->verb == RUNNER_CHECK_NAMES)
        duties->names_at_ms = now_ms + RETENTION_INTERVALS_PER_CHECK * state->config->retention_interval_ms;
    if (action->verb >= RUNNER_END_CONVERSION && !has_succeeded)
        retry_soon(duties, now_ms);
}

bool duties_are_pending(const struct runner_facts *facts)
{
    const struct replica_view *view = &facts->replica.view;
    return view->leader == 0 || !facts->place.takes_names || view->member_count != facts->place.wanted_count ||
           !layout_wants(&facts->place, view->id);
}
