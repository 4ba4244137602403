/* recovery.c - the plan and the course of a recovery for made-up survivors, and one replica's part in it. */
#include "network/cluster/calls/overview.h"
#include "network/cluster/monitor/status.h"
#include "network/cluster/recovery/recovery_step.h"
#include "network/cluster/replica/generation.h"
#include "network/cluster/replica/identity_store.h"
#include "tests/simulation/situations/situations.h"

#define STEPS 80
#define GROUPS 2 /* the directory and one shard */
#define EARLIER_ID 77

static struct recovery state;
static struct walrus_error error;
static const struct cluster_config config = {.election_timeout_ms = SITUATION_ELECTION_MS};

/* The truth, and what the last survey has seen of it. A copy without a group's id does not exist. */
static struct world {
    unsigned node_count;
    bool answers[SITUATION_NODES_MAX];
    struct surveyed_copy copies[SITUATION_NODES_MAX][GROUPS];
} world, seen;

static uint64_t frozen_for[SITUATION_NODES_MAX][GROUPS]; /* by this recovery */

/* ---- the survivors ---- */

static void choose_copy(struct surveyed_copy *copy, uint64_t id, uint64_t shard, bool is_recovered)
{
    struct report *report = &copy->report;
    *copy = (struct surveyed_copy){.shard = shard, .group_id = SITUATION_GROUP + shard, .report.id = id};
    copy->is_running = !sim_percent(3);
    if (!copy->is_running)
        return;
    report->last_term = around(SITUATION_TERM);
    report->term = report->last_term + sim_below(3);
    report->last_index = seldom() ? 0 : around(SITUATION_INDEX);
    report->last_term = report->last_index != 0 ? report->last_term : 0;
    report->is_loaded = !sim_percent(8);
    report->state_index = report->is_loaded ? around(SITUATION_INDEX - 2 + 3 * (uint64_t)seldom()) : 0;
    report->is_leader = sim_percent(20);
    report->in_doubt = !report->is_leader && sim_percent(40);
    if (is_recovered && !seldom())
        report->generation = (struct generation){1, EARLIER_ID, 1, 4, {1, 2, 3, 4}};
    report->promised = report->generation.number + seldom();
    if (sim_percent(4))
        report->heard[report->heard_count++] = 1 + sim_below(world.node_count);
    for (uint64_t voter = 1; voter <= world.node_count; voter++) {
        if (voter == id || !seldom())
            copy->voters[copy->voter_count++] = voter;
    }
}

static void choose_world(void)
{
    const bool is_recovered = sim_percent(30);
    const unsigned percent_of_copies = sim_percent(20) ? 0 : 70;
    memset(&world, 0, sizeof world);
    memset(frozen_for, 0, sizeof frozen_for);
    world.node_count = 2 + (unsigned)sim_below(SITUATION_NODES_MAX - 1);
    for (unsigned i = 0; i < world.node_count; i++) {
        world.answers[i] = i == 0 || sim_percent(70);
        choose_copy(&world.copies[i][DIRECTORY_SHARD], i + 1, DIRECTORY_SHARD, is_recovered);
        if (sim_percent(percent_of_copies))
            choose_copy(&world.copies[i][FIRST_SHARD], i + 1, FIRST_SHARD, is_recovered);
    }
}

/* A log may grow until it is frozen, a node may drop out, and another operator may freeze a copy. */
static void take_survey(void)
{
    struct survey *survey = &state.survey;
    const uint64_t changed = sim_below(world.node_count);
    struct surveyed_copy *copy = &world.copies[changed][sim_below(GROUPS)];
    if (copy->report.promised == copy->report.generation.number && copy->report.last_index > 0)
        copy->report.last_index++;
    if (copy->is_running && sim_percent(8))
        copy->report.promised += 10 + sim_below(1000);
    world.answers[changed] &= changed == 0 || !sim_percent(8);
    seen = world;
    survey->widest_shard = DIRECTORY_SHARD;
    survey->widest_id = SITUATION_GROUP;
    survey->node_count = seen.node_count;
    for (unsigned i = 0; i < seen.node_count; i++) {
        const unsigned copy_count = seen.answers[i] ? 1 + (seen.copies[i][FIRST_SHARD].group_id != 0) : 0;
        survey->nodes[i] = (struct surveyed_node){{.id = i + 1}, seen.answers[i], copy_count, seen.copies[i]};
    }
}

/* The report of a copy that has the newest history of its group, or NULL. */
static const struct report *find_survivor(uint64_t id, uint64_t shard)
{
    const struct report *report = &seen.copies[id - 1][shard].report;
    bool is_recovered = false;
    for (unsigned i = 0; i < seen.node_count; i++)
        is_recovered |= seen.answers[i] && seen.copies[i][shard].report.generation.id != 0;
    if (!seen.answers[id - 1] || !seen.copies[id - 1][shard].is_running)
        return NULL;
    return !is_recovered || report->generation.id != 0 || (report->promised >= 1 && id <= 4) ? report : NULL;
}

/* ---- the plan ---- */

static bool has_majority(const struct surveyed_copy *copy)
{
    unsigned live = 0;
    for (unsigned i = 0; i < copy->voter_count; i++)
        live += find_survivor(copy->voters[i], copy->shard) != NULL;
    return 2 * live > copy->voter_count;
}

static void judge_winner(const struct group_plan *group, const struct report *report, bool has_leader)
{
    const struct report *winner = &group->winner->report;
    const bool by_state = !has_leader && winner->state_index > winner->last_index;
    const bool is_better = report->last_term != winner->last_term ? report->last_term > winner->last_term
                                                                  : report->last_index > winner->last_index;
    const bool follows = report != winner && generation_lists(&group->next, report->id);
    const bool is_beyond = !has_leader && report->state_index > winner->state_index;
    RULE(!is_better || (!has_leader && winner->state_index > report->state_index) || by_state ||
             (!has_leader && winner->state_index == report->state_index),
         "the best Raft log wins a recovery, unless a state is beyond it");
    RULE(!is_beyond || report->state_index <= winner->last_index, "the winner has all that a survivor has applied");
    RULE(!follows || (!by_state && !is_better && (!is_beyond || report->state_index <= report->last_index)),
         "a copy follows only a log that leads from its state to the winner's");
    RULE(follows || report == winner || by_state || is_better || is_beyond, "no copy is given up without a reason");
    RULE(group->next.number > report->promised && group->next.term > report->term,
         "a recovery's number and term are above all earlier ones");
    RULE(report->generation.id == 0 || group->next.ancestors[0] == EARLIER_ID, "a generation names the one before it");
}

static void judge_group(const struct group_plan *group)
{
    bool has_leader = false;
    bool works = false;
    bool is_frozen = false;
    for (uint64_t id = 1; id <= seen.node_count; id++) {
        const struct surveyed_copy *copy = &seen.copies[id - 1][group->shard];
        const struct report *report = find_survivor(id, group->shard);
        has_leader |= seen.answers[id - 1] && copy->report.is_leader;
        works |= report != NULL && report->is_leader && has_majority(copy);
        is_frozen |= report != NULL && report->promised > report->generation.number;
        RULE(group->need == GROUP_WORKS || !seen.answers[id - 1] || copy->group_id == 0 || copy->is_running,
             "a recovery waits for a copy that is not running");
        RULE(group->need != GROUP_IS_LOST || report == NULL || (!report->is_loaded && report->last_index == 0),
             "a shard with a surviving copy is not lost");
        RULE(group->need != GROUP_NEEDS_RECOVERY || report != NULL || !generation_lists(&group->next, id),
             "a copy that was given up is no survivor");
    }
    RULE(group->need != GROUP_WORKS || (works && !is_frozen), "a group works only with a leader and its majority");
    RULE(group->need == GROUP_WORKS || !works || is_frozen || group->shard == DIRECTORY_SHARD,
         "a shard that works is left alone");
    for (uint64_t id = 1; group->need == GROUP_NEEDS_RECOVERY && id <= seen.node_count; id++) {
        if (find_survivor(id, group->shard) != NULL)
            judge_winner(group, find_survivor(id, group->shard), has_leader);
    }
}

static bool is_heard(uint64_t id)
{
    for (unsigned i = 0; i < seen.node_count; i++) {
        if (seen.answers[i] && seen.copies[i][DIRECTORY_SHARD].report.heard[0] == id)
            return true;
    }
    return false;
}

static void judge_plan(void)
{
    const struct recovery_plan *plan = &state.plan;
    if (recovery_plan_make(&state.survey, &state.layout, &state.plan, &error) != WALRUS_OK)
        return;
    for (unsigned i = 0; i < plan->group_count; i++)
        judge_group(&plan->groups[i]);
    for (uint64_t id = 1; plan->has_work && id <= seen.node_count; id++) {
        bool is_given_up = false;
        for (unsigned i = 0; i < plan->given_up_count; i++)
            is_given_up |= plan->given_up[i] == id;
        RULE(seen.answers[id - 1] || (is_given_up && !is_heard(id)),
             "a recovery gives all silent nodes up, and none that a survivor still hears");
    }
}

/* ---- the course ---- */

static void judge_lead(const struct recovery_action *action)
{
    const struct generation *generation = &action->call.generation;
    const uint64_t shard = action->call.arguments[1];
    RULE(action->call.arguments[3] == seen.copies[action->member->id - 1][shard].report.last_index,
         "the winner is told which log was chosen");
    for (uint64_t id = 1; id <= seen.node_count; id++) {
        const struct report *report = find_survivor(id, shard);
        RULE(report == NULL ||
                 (frozen_for[id - 1][shard] == generation->number && report->promised == generation->number),
             "a recovery compares the logs after it has frozen them all");
        RULE(seen.answers[id - 1] || state.allowed[id - 1] == id,
             "only a node that the operator has named is given up");
    }
}

static enum walrus_code call(const struct recovery_action *action)
{
    const uint64_t *arguments = action->call.arguments;
    const uint64_t at = action->member->id - 1;
    struct report *report = &world.copies[at][arguments[1]].report;
    if (arguments[0] == RECOVERY_LEAD)
        judge_lead(action);
    for (unsigned i = 0; arguments[0] == RECOVERY_FREEZE && i < seen.node_count; i++)
        RULE(seen.answers[i] || arguments[1] == DIRECTORY_SHARD, "a recovery first shuts the lost nodes out");
    RULE(arguments[0] != RECOVERY_FOLLOW, "no survivor follows before the winner has stored the generation");
    if (arguments[0] == RECOVERY_LEAD || arguments[3] <= report->promised || sim_percent(3))
        return service_fail(&error, WALRUS_E_WOULD_BLOCK, 0, "the node refuses");
    report->promised = frozen_for[at][arguments[1]] = arguments[3];
    return WALRUS_OK;
}

static void judge_course(void)
{
    struct recovery_event event = {.random = 1};
    uint64_t now_ms = sim_now_ms();
    enum recovery_deed last = RECOVER_BEGIN;
    for (unsigned i = 0; i < STEPS && last != RECOVER_END && last != RECOVER_MARK_LOST; i++) {
        const struct recovery_action *action = recovery_step(&state, &event, now_ms);
        event.code = action->deed == RECOVER_CALL ? call(action) : WALRUS_OK;
        now_ms += 10 * action->sleep_ms;
        if (action->deed == RECOVER_SURVEY)
            take_survey();
        RULE(action->deed != RECOVER_MARK_LOST || last == RECOVER_SURVEY,
             "a shard is lost only by a survey that is newer than the layout");
        last = action->deed;
    }
    if (last != RECOVER_MARK_LOST)
        return;
    struct layout_shard *place = &state.layout.shards[FIRST_SHARD];
    place->group_id++;
    RULE(recovery_mark_lost(&state.layout, &state.plan, &error) == WALRUS_E_EXISTS && place->group_id != 0,
         "a shard that was restored meanwhile is not marked as lost");
}

/* ---- one replica ---- */

/* It has had one recovery or none, and may be frozen for a later one. */
static struct replica *make_survivor(void)
{
    struct replica *replica = situation_replica();
    struct identity *identity = &replica->identity;
    if (sim_percent(50))
        identity->generation = (struct generation){1, EARLIER_ID, 1, 1, {SITUATION_NODES_MAX + 1}};
    identity->promised = sim_percent(60) ? 2 : around(2);
    identity->given_up_by = seldom();
    replica->recovery.still_for = seldom() ? 0 : identity->promised;
    (void)replica_store_identity(replica, NULL);
    return replica;
}

static void judge_replica(void)
{
    struct replica *replica = make_survivor();
    const struct identity before = replica->identity;
    const struct identity *stored = &replica->stored_identity;
    const uint64_t last_index = seldom() ? around(SITUATION_INDEX) : SITUATION_INDEX;
    const bool is_kept = before.given_up_by == 0;
    struct report report = {.generation = {2 - seldom(), EARLIER_ID + 1, SITUATION_TERM + !seldom(), 1}};
    struct generation *next = &report.generation;
    next->survivors[0] = sim_percent(70) ? replica->config.node_id : 0;
    next->ancestors[0] = sim_percent(70) ? before.generation.id : 0;
    const bool is_later = next->number > before.generation.number;
    const bool is_survivor = is_later && before.promised >= next->number && next->survivors[0] != 0;
    const uint64_t choice = sim_below(4);
    /* The loop has not confirmed the freeze of a later recovery yet. */
    if (choice == 1 && before.promised > next->number)
        replica->recovery.still_for = next->number;
    if (choice == 0) {
        const uint64_t number = before.promised + sim_below(2);
        const bool is_done = generation_freeze(replica, number, &error) == WALRUS_OK;
        RULE(!is_done, "a replica freezes once for a number, and answers only when its loop stands still");
        RULE(stored->promised == (is_kept ? number : before.promised), "a promise is stored");
        RULE((replica->recovery.frozen_for != 0) == (stored->promised > stored->generation.number),
             "a promise freezes");
    } else if (choice == 1) {
        RULE((generation_lead(replica, next, last_index, &error) == WALRUS_OK) ==
                 (is_kept && is_later && before.promised == next->number && replica->recovery.still_for != 0 &&
                  last_index == SITUATION_INDEX && next->term > SITUATION_TERM),
             "a replica leads a recovery only while it is frozen for it, with the log that was chosen");
    } else if (choice == 2) {
        (void)generation_follow(replica, next, &error);
        RULE((stored->generation.id == next->id) == (is_kept && is_survivor), "only a frozen survivor follows");
    } else if (is_kept) {
        RULE(generation_compare(replica, &report) == is_survivor, "only a survivor takes a peer's generation");
        RULE((stored->given_up_by != 0) == (!is_survivor && is_later && next->ancestors[0] == before.generation.id),
             "a replica is given up by a successor of its generation, and by no other");
        RULE(replica_has_failed(replica) == (stored->given_up_by != 0), "a replica that is given up stops");
    }
}

/* ---- the node for --recover ---- */

static void judge_named_node(void)
{
    json_t *nodes = json_array();
    uint64_t last_indexes[SITUATION_NODES_MAX + 1] = {0};
    uint64_t best_index = 0;
    bool has_starting = false;
    for (uint64_t id = 1; id <= 3; id++) {
        struct status status = {.client_address = "", .report = {.id = id, .answers = !seldom()}};
        const bool is_silent = sim_percent(30);
        if (status.report.answers && sim_percent(60)) {
            status.report.last_term = SITUATION_TERM;
            status.report.last_index = around(SITUATION_INDEX);
        }
        json_t *printed = is_silent ? NULL : status_print(&status);
        (void)json_array_append_new(nodes, overview_member(&(struct roster_member){.id = id}, printed));
        json_decref(printed);
        has_starting |= !is_silent && !status.report.answers;
        last_indexes[id] = is_silent ? 0 : status.report.last_index;
        if (last_indexes[id] > best_index)
            best_index = last_indexes[id];
    }
    overview_add_lags(nodes);
    json_t *named = overview_best_survivor(nodes);
    const json_int_t id = json_integer_value(named);
    RULE((id != 0) == (!has_starting && best_index != 0), "no node is named while a copy opens, or if all are empty");
    RULE(id == 0 || last_indexes[id] == best_index, "the node with the best Raft log is named");
    json_decref(named);
    json_decref(nodes);
}

void situations_of_recovery(void)
{
    if (sim_percent(10))
        judge_named_node();
    state = (struct recovery){&config, &error, .allowed_count = SITUATION_NODES_MAX};
    state.layout.shard_count = 1;
    state.layout.shards[FIRST_SHARD].group_id = SITUATION_GROUP + FIRST_SHARD;
    for (unsigned i = 0; i < 2; i++) {
        choose_world();
        take_survey();
        judge_plan();
        judge_replica();
    }
    for (unsigned i = 0; i < world.node_count; i++)
        state.allowed[i] = world.answers[i] == seldom() ? i + 1 : 0;
    judge_course();
}
