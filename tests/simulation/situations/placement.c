/* placement.c - the conversion to shards, and the rounds of the balancer on made-up layouts and facts. */
#include "network/cluster/runner/balancer_step.h"
#include "tests/simulation/situations/situations.h"

#define SHARD_COUNT 3
#define SHARD_BYTES 1000
#define STEPS 12

static struct balancer_state state;
static struct layout edited;

static bool votes(const struct shard_facts *facts, uint64_t node)
{
    for (unsigned i = 0; i < facts->voter_count; i++) {
        if (facts->voters[i] == node)
            return true;
    }
    return false;
}

static void choose_shard(struct layout_shard *place, struct shard_facts *facts)
{
    *place = (struct layout_shard){.group_id = seldom() ? 0 : SITUATION_GROUP};
    *facts = (struct shard_facts){.leader = place->group_id != 0 && !seldom(), .bytes = SHARD_BYTES};
    place->awaits_restore = place->group_id == 0 && sim_percent(50);
    place->takes_names = place->group_id != 0 || place->awaits_restore;
    facts->is_changing = seldom();
    for (uint64_t id = 1; id <= state.layout.node_count; id++) {
        const bool is_wanted = sim_percent(state.layout.nodes[id - 1].duty == DUTY_SERVING ? 55 : 20);
        if (is_wanted)
            place->wanted[place->wanted_count++] = id;
        if (place->group_id != 0 && is_wanted != seldom())
            facts->voters[facts->voter_count++] = id;
    }
}

static void choose_layout(void)
{
    struct layout *layout = &state.layout;
    layout->version = 1;
    layout->directory_id = SITUATION_GROUP + seldom();
    layout->is_ready = true;
    layout->copies = 1 + (unsigned)sim_below(3);
    layout->shard_count = 1 + (unsigned)sim_below(SHARD_COUNT);
    layout->node_count = state.facts.node_count = 2 + (unsigned)sim_below(SITUATION_NODES_MAX - 1);
    for (unsigned i = 0; i < layout->node_count; i++) {
        layout->nodes[i] = (struct layout_node){i + 1, sim_percent(70) ? DUTY_SERVING : DUTY_DRAINING + sim_below(2)};
        state.facts.nodes[i] = (struct node_facts){i + 1, !seldom(), seldom() ? SHARD_BYTES : 2 * SHARD_BYTES};
    }
    for (unsigned id = FIRST_SHARD; id <= layout->shard_count; id++)
        choose_shard(&layout->shards[id], &state.facts.shards[id]);
}

static void judge_shard(const struct layout_shard *before, const struct layout_shard *after,
                        const struct shard_facts *facts)
{
    const bool must_stay = before->awaits_restore || (before->group_id != 0 && facts->leader == 0);
    unsigned held = 0; /* copies that the shard has, and should have */
    for (uint64_t id = 1; id <= edited.node_count; id++) {
        const struct node_facts *node = &state.facts.nodes[id - 1];
        const bool serves = state.layout.nodes[id - 1].duty == DUTY_SERVING;
        const bool was_wanted = layout_wants(before, id);
        held += was_wanted && votes(facts, id);
        if (was_wanted == layout_wants(after, id))
            continue;
        RULE(!must_stay, "a shard without a leader stays where it is");
        RULE(was_wanted || (serves && node->answers && (votes(facts, id) || node->room_bytes > facts->bytes)),
             "a copy goes only to a serving node that answers and has room");
        RULE(!was_wanted || !serves || node->answers || !votes(facts, id) || before->wanted_count > edited.copies,
             "a node that is only down keeps its copies");
    }
    RULE(after->wanted_count >= held || after->wanted_count >= edited.copies, "no copy is given up without another");
    RULE(must_stay || after->wanted_count <= edited.copies, "a shard has no more copies than it should");
}

static unsigned count_arriving(const struct layout *layout, uint64_t node)
{
    unsigned count = 0;
    for (unsigned id = FIRST_SHARD; id <= layout->shard_count; id++)
        count += layout->shards[id].takes_names && state.facts.shards[id].leader != 0 &&
                 layout_wants(&layout->shards[id], node) && !votes(&state.facts.shards[id], node);
    return count;
}

/* Returns false if the layout stays as the round has read it. */
static bool edit(void)
{
    edited = state.layout;
    edited.version += seldom();
    if (balancer_edit(&edited, &state, NULL) != WALRUS_OK)
        return edited.version != state.layout.version;
    RULE(edited.version == state.layout.version, "no layout is changed by facts that are older than it");
    RULE(edited.node_count == state.layout.node_count, "a member stays in the layout while it is down");
    for (unsigned id = FIRST_SHARD; id <= edited.shard_count; id++)
        judge_shard(&state.layout.shards[id], &edited.shards[id], &state.facts.shards[id]);
    for (uint64_t id = 1; id <= edited.node_count; id++) {
        RULE(edited.nodes[id - 1].duty == state.layout.nodes[id - 1].duty, "only an operator changes a node's duty");
        RULE(count_arriving(&edited, id) <= 1 || count_arriving(&edited, id) <= count_arriving(&state.layout, id),
             "a node receives one copy at a time");
    }
    return true;
}

static bool has_silent_node(void)
{
    for (unsigned i = 0; i < state.facts.node_count; i++) {
        if (!state.facts.nodes[i].answers)
            return true;
    }
    return false;
}

/* Each move ends at once, and nothing else changes. */
static void judge_rest(void)
{
    struct layout *layout = &state.layout;
    choose_layout();
    for (unsigned step = 0; placement_step(layout, &state.facts); step++) {
        RULE(step < 4 * STEPS, "the moves come to an end");
        for (unsigned id = FIRST_SHARD; id <= layout->shard_count; id++) {
            struct shard_facts *facts = &state.facts.shards[id];
            *facts = (struct shard_facts){.leader = !layout->shards[id].awaits_restore};
            facts->voter_count = layout->shards[id].wanted_count;
            memcpy(facts->voters, layout->shards[id].wanted, sizeof layout->shards[id].wanted);
        }
    }
}

/* Of two conversions, only the one that was chosen last closes the fence. */
static void judge_conversion(void)
{
    struct fence fence = {0};
    uint64_t chosen = 0;
    bool is_closed = false;
    for (unsigned i = 0; i < STEPS; i++) {
        const bool closes = sim_percent(40);
        const uint64_t id = sim_below(3);
        uint8_t body[16];
        wire_store64(body, closes ? FENCE_CLOSE : FENCE_CHOOSE);
        wire_store64(body + 8, id);
        (void)fence_command(&fence, body, sizeof body, NULL);
        chosen = is_closed || closes ? chosen : id;
        is_closed |= closes && id != 0 && id == chosen;
        RULE(fence.floor == is_closed && fence.directory_id == chosen, "a cluster gets one directory");
    }
}

static void judge_rounds(void)
{
    struct balancer_event event = {.is_marked = true, .directory_id = SITUATION_GROUP};
    uint64_t now_ms = sim_now_ms();
    bool may_remove = false;
    state = (struct balancer_state){SITUATION_ELECTION_MS};
    choose_layout();
    for (unsigned i = 0; i < STEPS; i++) {
        const enum balancer_verb last = state.action.verb;
        event.leads = !seldom();
        const struct balancer_action *action = balancer_step(&state, &event, now_ms);
        RULE(action->verb != BALANCER_READ_LAYOUT || event.leads, "only the directory's leader places shards");
        RULE(action->verb != BALANCER_REMOVE_NODE || may_remove, "a node goes only by a layout that is still current");
        if (action->verb == BALANCER_UPDATE_LAYOUT) {
            RULE(last == BALANCER_TAKE_CENSUS && event.code == WALRUS_OK &&
                     state.layout.directory_id == event.directory_id,
                 "the balancer acts on a new census and on its own cluster's layout");
            RULE(!has_silent_node() || now_ms >= sim_now_ms() + 5 * SITUATION_ELECTION_MS,
                 "a node that has just gone silent loses no copy");
        }
        event.code = seldom() ? WALRUS_E_IO : WALRUS_OK;
        if (action->verb == BALANCER_UPDATE_LAYOUT)
            may_remove = !edit() && event.code == WALRUS_OK;
        if (action->verb == BALANCER_WAIT)
            now_ms = action->until_ms + sim_below(20 * SITUATION_ELECTION_MS);
    }
}

void situations_of_placement(void)
{
    judge_conversion();
    judge_rounds();
    judge_rest();
}
