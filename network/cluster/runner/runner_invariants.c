#include "network/cluster/runner/runner_invariants.h"

#include "service/base/invariant.h"

static bool is_in_use(const struct runner_facts *facts)
{
    return facts->is_attached || facts->is_served;
}

static bool has_placed_group(const struct runner_facts *facts)
{
    return facts->has_place && facts->place.group_id == facts->replica.group_id;
}

static void check_phase(const struct runner_state *state, const struct runner_facts *facts)
{
    enum runner_verb verb = state->action.verb;
    bool has_ended = state->phase == RUNNER_ENDED || state->phase == RUNNER_DISCARDING;
    INVARIANT(facts->is_open == (state->phase == RUNNER_RUNNING || state->phase == RUNNER_ENDED));
    INVARIANT(has_ended == (state->end != RUN_GOES_ON));
    INVARIANT(facts->is_open || !is_in_use(facts));
    /* Files change only while no replica runs on them. */
    INVARIANT(verb <= RUNNER_EXIT || facts->is_open == (verb >= RUNNER_CLOSE));
    /* A replica whose run has ended speaks for its shard no more. */
    INVARIANT(verb <= RUNNER_STOP_NODE || state->phase == RUNNER_RUNNING);
}

static void check_deletion(const struct runner_state *state, const struct runner_facts *facts)
{
    const struct replica_files *files = &facts->files;
    if (state->end == RUN_REMOVED)
        return;
    /* Without a removal, only a copy that never became a member may go, and only on the word of a current layout. */
    INVARIANT(state->end == RUN_GOES_ON && !files->identity.joined);
    INVARIANT(facts->has_place);
    INVARIANT(!layout_wants(&facts->place, state->config->node_id) ||
              files->identity.group_id != facts->place.group_id);
    /* A part of a backup, a log that has lost its identity and a copy that was given up may each be the last one. */
    INVARIANT(files->identity.group_id != 0 || (!files->has_log && !files->is_unreadable));
    INVARIANT(files->identity.given_up_by == 0);
}

/* A second Raft group of one shard would take writes that the first one never sees. */
static void check_founding(const struct runner_state *state, const struct runner_facts *facts)
{
    INVARIANT(facts->has_place && facts->place.group_id == 0);
    INVARIANT(facts->files.identity.group_id == 0);
    INVARIANT(state->action.verb == RUNNER_FOUND_ON_PART || !facts->place.awaits_restore);
    INVARIANT(facts->files.has_log || layout_wants(&facts->place, state->config->node_id));
}

/* A replica that joins replaces whatever its folder holds. */
static void check_joining(const struct runner_state *state, const struct runner_facts *facts)
{
    INVARIANT(state->action.group_id != 0 && state->action.group_id == facts->place.group_id);
    INVARIANT(!facts->files.identity.joined);
    INVARIANT(!facts->files.has_log || facts->files.was_member);
}

static void check_removal(const struct runner_state *state, const struct runner_facts *facts)
{
    const struct layout_shard *place = &facts->place;
    const struct replica_facts *replica = &facts->replica;
    const uint64_t *arguments = state->action.call.arguments;
    INVARIANT(!layout_wants(place, arguments[0]));
    INVARIANT(arguments[1] > 0 && arguments[1] >= place->wanted_count);
    /* Each wanted node has a copy that can take the place of the one that goes. */
    for (unsigned i = 0; i < place->wanted_count; i++) {
        const struct member *member = view_member(&replica->view, place->wanted[i]);
        INVARIANT(member != NULL && member->is_voter);
        const struct member_health *health = &replica->health[member - replica->view.members];
        INVARIANT(member->id == state->config->node_id || (health->answers && !health->in_doubt && health->is_sound));
    }
}

static void check_leading(const struct runner_state *state, const struct runner_facts *facts)
{
    enum runner_verb verb = state->action.verb;
    INVARIANT(has_placed_group(facts));
    /* A damaged or outdated copy would make the reconciler retire names that exist. */
    INVARIANT(facts->replica.view.role == ROLE_LEADER && facts->replica.view.health == HEALTH_OK);
    /* The settings flow to the directory until the conversion ends, and from the directory afterwards. */
    INVARIANT(verb < RUNNER_END_CONVERSION || facts->directory.is_ready == (verb != RUNNER_END_CONVERSION));
    /* Without the cluster's groups, a new shard would free entries that they have not read. */
    INVARIANT(verb != RUNNER_ADMIT_NAMES || state->duties.settings_version != 0);
}

void runner_check_invariants(const struct runner_state *state, const struct runner_facts *facts)
{
    const struct runner_action *action = &state->action;
    check_phase(state, facts);
    if (action->verb >= RUNNER_CHANGE_MEMBER)
        check_leading(state, facts);
    if (action->call.operation == CALL_REMOVE)
        check_removal(state, facts);
    switch (action->verb) {
    case RUNNER_DELETE:
        check_deletion(state, facts);
        break;
    case RUNNER_FOUND:
    case RUNNER_FOUND_ON_PART:
        check_founding(state, facts);
        break;
    case RUNNER_JOIN:
        check_joining(state, facts);
        break;
    case RUNNER_CLOSE:
        /* Before the conversion, the replica's folder is the whole node. */
        INVARIANT(facts->is_marked);
        break;
    case RUNNER_ATTACH:
        INVARIANT(has_placed_group(facts) && facts->replica.has_begun);
        break;
    case RUNNER_LEAVE:
        INVARIANT(has_placed_group(facts) && !is_in_use(facts));
        break;
    case RUNNER_CLAIM:
        INVARIANT(!facts->place.awaits_restore || facts->replica.roster_count != 1 || state->has_raised_floor);
        break;
    case RUNNER_CHECK_EMPTY:
        /* The copy is deleted if it is empty, so it must stay empty, and no other node may depend on it. */
        INVARIANT(!has_placed_group(facts) && !is_in_use(facts) && facts->replica.roster_count == 1);
        INVARIANT(facts->replica.has_begun);
        break;
    default:
        break;
    }
}
