/* runner.c - the life of one copy, while its files, its members and the layout change at random. */
#include "network/cluster/runner/runner_step.h"
#include "tests/simulation/situations/situations.h"

#define STEPS 40
#define OTHER_GROUP (SITUATION_GROUP + 1)

static struct cluster_config config;
static struct runner_state state;
static struct runner_event event;
static struct runner_facts *const facts = &event.facts;
static struct layout layout;

/* What has happened since the replica was opened. */
static struct past {
    bool is_removed; /* or was found to be a needless empty one */
    bool is_replaced;
    bool has_settings;
} past;

static uint64_t group_or_none(unsigned percent_of_none)
{
    return sim_percent(percent_of_none) ? 0 : SITUATION_GROUP + sim_percent(20);
}

static void choose_place(void)
{
    struct layout_shard *place = &facts->place;
    *place = (struct layout_shard){.group_id = group_or_none(20), .former_id = group_or_none(75)};
    place->former_id = place->former_id != place->group_id ? place->former_id : 0;
    place->awaits_restore = place->group_id == 0 && sim_percent(50);
    place->takes_names = sim_percent(50);
    for (uint64_t id = 1; id <= facts->neighbors.roster.count + 1; id++) {
        if (sim_percent(id <= facts->neighbors.roster.count ? 60 : 10))
            place->wanted[place->wanted_count++] = id;
    }
    facts->copies = 1 + (unsigned)sim_below(3);
    facts->node_count = facts->neighbors.roster.count + seldom();
    facts->directory = (struct directory_facts){.is_ready = !seldom(), .is_stalled = seldom()};
}

static void choose_files(void)
{
    struct replica_files *files = &facts->files;
    *files = (struct replica_files){.identity.group_id = group_or_none(40)};
    files->identity.joined = files->identity.group_id != 0 && sim_percent(75);
    files->identity.given_up_by = files->identity.group_id != 0 && seldom();
    files->has_folder = files->identity.group_id != 0 || sim_percent(70);
    files->has_log = files->has_folder && sim_percent(50);
    files->was_member = files->identity.group_id != 0 || (files->has_folder && sim_percent(30));
    files->is_unreadable = files->has_folder && files->identity.group_id == 0 && sim_percent(25);
    files->identity.is_founder = files->identity.group_id != 0 && sim_percent(50);
    files->identity.former_id = files->identity.joined && seldom() ? OTHER_GROUP : 0;
    facts->own = (struct own_copy){0};
    if (sim_percent(70))
        facts->own = (struct own_copy){true, sim_percent(15) ? OWN_COPY_FOUNDING : group_or_none(20)};
    else
        facts->own.is_unknown = sim_percent(30);
}

static void choose_replica(const struct replica *model)
{
    struct replica_facts *replica = &facts->replica;
    struct replica_view *view = &replica->view;
    *replica = (struct replica_facts){.group_id = SITUATION_GROUP, .view = model->view, .has_begun = !seldom()};
    replica->former_id = seldom() ? OTHER_GROUP : 0;
    replica->is_founder = sim_percent(60);
    replica->roster_count = sim_percent(50) ? 1 : 2;
    view->role = sim_percent(70) ? ROLE_LEADER : ROLE_FOLLOWER;
    view->leader = view->role == ROLE_LEADER ? view->id : sim_below(2);
    view->stale = seldom();
    view->health = seldom() ? HEALTH_DAMAGED : HEALTH_OK;
    for (unsigned i = 0; i < view->member_count; i++) {
        replica->health[i] = (struct member_health){!seldom(), seldom(), !seldom()};
        view->members[i].silent_ms = view->members[i].id != view->id && sim_percent(30) ? 3 * SITUATION_ELECTION_MS : 0;
    }
}

static void choose_facts(void)
{
    const struct replica *model = situation_replica();
    config = model->config;
    facts->is_marked = facts->has_directory = true;
    facts->neighbors.roster = model->identity.roster;
    for (unsigned i = 0; i < model->identity.roster.count; i++)
        facts->neighbors.answers[i] = true;
    facts->has_place = !seldom();
    facts->place = (struct layout_shard){0};
    if (facts->has_place)
        choose_place();
    choose_files();
    choose_replica(model);
}

/* ---- the rules, beside those that the step asserts itself ---- */

/* Whether anything speaks for the folder being this node's copy. */
static bool may_be_own(void)
{
    const struct identity *identity = &facts->files.identity;
    const uint64_t listed_id = facts->own.group_id;
    const uint64_t placed_id = facts->place.group_id;
    if (placed_id != 0 && (identity->group_id == placed_id || identity->former_id == placed_id))
        return true;
    if (facts->own.is_unknown)
        return !facts->files.was_member;
    if (!facts->own.has_list || !facts->files.was_member || facts->files.is_unreadable)
        return true;
    if (listed_id == OWN_COPY_FOUNDING)
        return identity->is_founder;
    if (listed_id == 0)
        return false;
    if (identity->group_id == 0)
        return listed_id == facts->place.group_id;
    return listed_id == identity->group_id || listed_id == identity->former_id;
}

static void judge_while_closed(enum runner_verb verb)
{
    const struct identity *identity = &facts->files.identity;
    const struct layout_shard *place = &facts->place;
    const bool is_replaced = identity->given_up_by != 0 || (identity->joined && place->former_id == identity->group_id);
    const bool has_part = facts->files.has_log && !facts->files.was_member;
    const bool is_first = place->wanted_count > 0 && place->wanted[0] == config.node_id;
    RULE(verb != RUNNER_DELETE || past.is_removed || !identity->joined, "only a removal deletes a member's copy");
    RULE(verb != RUNNER_SET_ASIDE || is_replaced || past.is_replaced || (!may_be_own() && facts->has_place),
         "only a replaced copy is set aside, or one that neither the node nor a current layout knows");
    RULE(verb != RUNNER_SET_ASIDE || is_replaced || past.is_replaced || !facts->own.is_unknown,
         "no copy counts as a stranger while the list cannot be read");
    RULE(verb == RUNNER_WAIT || verb == RUNNER_SET_ASIDE || past.is_removed || may_be_own(),
         "a stranger's folder is neither opened nor deleted");
    RULE(verb != RUNNER_RESUME || (identity->joined && !is_replaced), "a replaced copy never runs again");
    RULE(verb != RUNNER_JOIN || layout_wants(place, config.node_id), "only a wanted node joins");
    RULE(verb != RUNNER_FOUND || (is_first && !has_part), "the first wanted node founds a shard, on no backup");
    RULE(verb != RUNNER_FOUND_ON_PART || is_first || (place->awaits_restore && has_part),
         "only a missing shard is founded on another node's backup");
    RULE(verb != RUNNER_WAIT || state.phase != RUNNER_CLOSED || state.ends_turn || !identity->joined ||
             state.pause_ms > 0 || !may_be_own(),
         "a member opens without a layout");
}

static bool may_claim(const struct layout_shard *place)
{
    return place->group_id != 0 ? place->group_id == facts->replica.former_id : facts->replica.is_founder;
}

static bool has_wanted_copies(void)
{
    const struct replica_facts *replica = &facts->replica;
    unsigned count = 0;
    for (unsigned i = 0; i < replica->view.member_count; i++) {
        const struct member_health *health = &replica->health[i];
        count += layout_wants(&facts->place, i + 1) && replica->view.members[i].is_voter &&
                 (i + 1 == config.node_id || (health->answers && !health->in_doubt && health->is_sound));
    }
    return count > 0 && count == facts->place.wanted_count;
}

static void judge_while_open(const struct runner_action *action)
{
    const struct replica_facts *replica = &facts->replica;
    const enum runner_verb verb = action->verb;
    const uint64_t *arguments = action->call.arguments;
    RULE(verb != RUNNER_CLAIM || may_claim(&facts->place), "only a founder or a recovered group claims a shard");
    RULE(verb != RUNNER_CHECK_EMPTY || (replica->is_founder && replica->former_id == 0 && !may_claim(&facts->place)),
         "only a founder that has come second may drop its group");
    RULE(verb != RUNNER_CHECK_EMPTY || replica->has_begun,
         "a copy counts as empty only after its Raft log is replayed");
    RULE(verb < RUNNER_CHANGE_MEMBER || !replica->view.stale, "a leader without a majority does nothing for its shard");
    RULE(verb < RUNNER_END_CONVERSION || !facts->directory.is_stalled, "no shard follows a stale directory");
    RULE(verb != RUNNER_ADMIT_NAMES || (has_wanted_copies() && past.has_settings),
         "a shard takes names once it has its copies and the settings");
    if (action->call.operation != CALL_REMOVE)
        return;
    RULE(has_wanted_copies() && (arguments[1] >= facts->copies || arguments[1] >= facts->node_count),
         "a removal keeps the number of copies");
    RULE(verb == RUNNER_LEAVE || view_member(&replica->view, arguments[0])->silent_ms > 0,
         "the leader removes only a silent member");
}

/* Another node's claim may have come in between. */
static void judge_claim(void)
{
    struct layout_shard *place = &layout.shards[FIRST_SHARD];
    struct runner_claim claim = {FIRST_SHARD, config.node_id, &facts->replica};
    *place = facts->place;
    place->group_id = sim_percent(30) ? OTHER_GROUP + 1 : place->group_id;
    const struct layout_shard before = *place;
    const bool wins = runner_claim_shard(&layout, &claim, NULL) == WALRUS_OK;
    RULE(wins == may_claim(&before), "only the first claim of a shard wins");
    RULE(!wins || (place->group_id == SITUATION_GROUP && place->former_id == before.group_id && !place->awaits_restore),
         "a claim names the new group and the replaced one");
    RULE(!wins || (before.group_id == 0 && !before.awaits_restore) ||
             (place->wanted_count == 1 && place->wanted[0] == config.node_id),
         "a recovered or restored shard is wanted where its copy is");
}

static void judge_cancel(const struct runner_action *action)
{
    struct layout_shard place = facts->place;
    RULE(!runner_cancels_open(&state, &place), "an open goes on while the layout stays");
    if (action->verb == RUNNER_JOIN && sim_percent(50)) {
        place.wanted_count = 0;
    } else {
        place.former_id = action->group_id;
        place.group_id = OTHER_GROUP + 1;
    }
    RULE(runner_cancels_open(&state, &place), "an open ends when the layout has no use for the copy");
}

/* ---- the driver ---- */

static void carry_out(const struct runner_action *action)
{
    const enum runner_verb verb = action->verb;
    const bool succeeds = sim_percent(75) || verb == RUNNER_WAIT;
    event.code = succeeds ? WALRUS_OK : WALRUS_E_IO;
    if (verb == RUNNER_RESUME || verb == RUNNER_JOIN)
        judge_cancel(action);
    if (verb == RUNNER_CLAIM)
        judge_claim();
    if (verb >= RUNNER_RESUME && verb <= RUNNER_SET_ASIDE) {
        past = (struct past){0};
        facts->is_open = succeeds && verb <= RUNNER_FOUND_ON_PART;
        facts->end = verb == RUNNER_RESUME && !succeeds ? (enum run_end)sim_below(RUN_REMOVED + 1) : RUN_GOES_ON;
        past.is_removed = facts->end == RUN_REMOVED;
    }
    if (verb == RUNNER_COPY_SETTINGS)
        past.has_settings = succeeds;
    if (verb == RUNNER_ATTACH || verb == RUNNER_DETACH || verb == RUNNER_CLOSE ||
        (verb == RUNNER_HAND_OVER && succeeds))
        facts->is_attached = facts->is_served = verb == RUNNER_ATTACH;
    facts->is_open &= verb != RUNNER_CLOSE;
    past.is_removed |= succeeds && (verb == RUNNER_LEAVE || verb == RUNNER_CHECK_EMPTY);
    past.is_replaced |= !succeeds && verb == RUNNER_CHECK_EMPTY;
    if (facts->is_open && facts->end == RUN_GOES_ON && sim_percent(5)) {
        facts->end = sim_percent(50) ? RUN_FAILED : RUN_REMOVED;
        past.is_removed |= facts->end == RUN_REMOVED;
    }
}

static void begin(bool is_open)
{
    event = (struct runner_event){.facts.is_open = is_open};
    past = (struct past){0};
    choose_facts();
    runner_state_init(&state, &config, FIRST_SHARD, is_open);
}

static void judge_life(void)
{
    uint64_t now_ms = sim_now_ms();
    begin(sim_percent(50));
    for (unsigned i = 0; i < STEPS; i++) {
        const uint64_t former_id = facts->place.former_id;
        past.is_replaced |= facts->is_open && former_id != 0 &&
                            (former_id == facts->replica.group_id || former_id == facts->replica.former_id);
        const struct runner_action *action = runner_step(&state, &event, now_ms);
        if (facts->is_open)
            judge_while_open(action);
        else
            judge_while_closed(action->verb);
        now_ms = action->verb == RUNNER_WAIT ? action->until_ms : now_ms;
        carry_out(action);
        if (sim_percent(action->verb == RUNNER_WAIT ? 70 : 10))
            choose_facts();
    }
}

static void judge_search(void)
{
    uint64_t now_ms = sim_now_ms();
    begin(true);
    const uint64_t other = config.node_id % facts->neighbors.roster.count + 1;
    if (other == config.node_id)
        return;
    facts->has_place = true;
    facts->place = (struct layout_shard){.group_id = SITUATION_GROUP, .wanted_count = 1};
    facts->place.wanted[0] = sim_percent(50) ? other : config.node_id;
    facts->replica.view.role = ROLE_CANDIDATE;
    facts->replica.view.leader = 0;
    for (const struct runner_action *action; (action = runner_step(&state, &event, now_ms))->node_id != other;) {
        now_ms = action->verb == RUNNER_WAIT ? action->until_ms : now_ms + 1;
        RULE(now_ms < sim_now_ms() + 20 * SITUATION_ELECTION_MS,
             "a copy without a leader asks every node whether it is still a member");
    }
}

/* Node 1 leads and is not wanted. It cannot leave while the lost node 3 votes, because node 2 would be no majority. */
static void judge_refused_leave(void)
{
    struct replica_view *view = &facts->replica.view;
    uint64_t removed_id = 0;
    bool checks_names = false;
    config.node_id = 1;
    event = (struct runner_event){0};
    *facts = (struct runner_facts){.is_marked = true,
                                   .has_place = true,
                                   .copies = 1,
                                   .node_count = 2,
                                   .directory.is_ready = true,
                                   .is_open = true};
    facts->place = (struct layout_shard){.group_id = SITUATION_GROUP, .wanted_count = 1, .wanted = {2}};
    facts->replica = (struct replica_facts){.group_id = SITUATION_GROUP, .has_begun = true};
    *view = (struct replica_view){.id = 1, .leader = 1, .role = ROLE_LEADER, .health = HEALTH_OK, .member_count = 3};
    for (unsigned i = 0; i < view->member_count; i++)
        view->members[i] = (struct member){.id = i + 1, .is_voter = true};
    view->members[2].silent_ms = 3 * config.election_timeout_ms;
    facts->replica.health[1] = (struct member_health){.answers = true, .is_sound = true};
    runner_state_init(&state, &config, FIRST_SHARD, true);
    for (unsigned i = 0; i < STEPS; i++) {
        const struct runner_action *action = runner_step(&state, &event, sim_now_ms());
        RULE(action->verb != RUNNER_ATTACH, "a copy that waits to leave takes no clients");
        if (action->verb == RUNNER_CHANGE_MEMBER)
            removed_id = action->call.arguments[0];
        checks_names |= action->verb == RUNNER_CHECK_NAMES;
        event.code = action->verb == RUNNER_LEAVE ? WALRUS_E_INVALID : WALRUS_OK;
    }
    RULE(removed_id == 3 && checks_names,
         "a leader that cannot leave removes silent members, and does its other duties");
}

/* Only node 2 is wanted, and node 4 is silent. Returns a bit for each member that node 1, the leader, would remove. */
static unsigned find_removals(uint64_t removed_id)
{
    struct replica_view *view = &facts->replica.view;
    struct roster *roster = &facts->neighbors.roster;
    unsigned removals = 0;
    config.node_id = 1;
    event = (struct runner_event){0};
    *facts = (struct runner_facts){.is_marked = true, .has_place = true, .copies = 1, .is_open = true};
    facts->place = (struct layout_shard){.group_id = SITUATION_GROUP, .wanted_count = 1, .wanted = {2}};
    facts->replica = (struct replica_facts){.group_id = SITUATION_GROUP, .has_begun = true};
    *view = (struct replica_view){.id = 1, .leader = 1, .role = ROLE_LEADER, .health = HEALTH_OK, .member_count = 4};
    for (unsigned i = 0; i < view->member_count; i++) {
        view->members[i] = (struct member){.id = i + 1, .is_voter = true};
        facts->replica.health[i] = (struct member_health){.answers = i != 3, .is_sound = true};
        if (i + 1 != removed_id)
            roster->members[roster->count++].id = i + 1;
    }
    facts->node_count = roster->count;
    view->members[3].silent_ms = 3 * config.election_timeout_ms;
    runner_state_init(&state, &config, FIRST_SHARD, true);
    for (unsigned i = 0; i < STEPS; i++) {
        const struct runner_action *action = runner_step(&state, &event, sim_now_ms());
        if (action->call.operation == CALL_REMOVE)
            removals |= 1U << action->call.arguments[0];
        event.code = action->call.operation == CALL_REMOVE ? WALRUS_E_WOULD_BLOCK : WALRUS_OK;
    }
    return removals;
}

static void judge_removed_voter(void)
{
    RULE(find_removals(0) == (1U << 1 | 1U << 4), "the members that are not wanted go");
    RULE(find_removals(3) == 0, "no member goes while a removed node still votes");
    RULE(find_removals(4) == 1U << 4, "a removed node goes first");
}

void situations_of_runner(void)
{
    judge_life();
    judge_search();
    judge_refused_leave();
    judge_removed_voter();
}
