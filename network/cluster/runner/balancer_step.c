#include "network/cluster/runner/balancer_step.h"

#include <inttypes.h>

#include "service/base/invariant.h"
#include "service/base/say.h"

#define LOOK_INTERVAL_MS 250
#define MOVING_INTERVAL_MS 400
#define SETTLED_INTERVAL_MS 5000
#define SILENT_ELECTIONS 10 /* timeouts after which a node counts as down */

static void tell_moves(const struct layout *before, const struct layout *after)
{
    for (unsigned id = 1; id <= after->shard_count; id++) {
        const struct layout_shard *place = &after->shards[id];
        for (unsigned i = 0; place->takes_names && i < place->wanted_count; i++) {
            if (before->shards[id].wanted_count > 0 && !layout_wants(&before->shards[id], place->wanted[i]))
                say(SAY_INFO, "placing a copy of shard %u on node %" PRIu64, id, place->wanted[i]);
        }
    }
}

enum walrus_code balancer_edit(struct layout *layout, void *context, struct walrus_error *error)
{
    struct balancer_state *state = context;
    (void)error;
    /* Facts that are older than the layout could make a move look finished. */
    state->has_changed = layout->version != state->layout.version;
    if (state->has_changed)
        return WALRUS_E_EXISTS;
    state->has_changed = placement_note_facts(layout, &state->facts);
    state->has_changed |= placement_step(layout, &state->facts);
    tell_moves(&state->layout, layout);
    return state->has_changed ? WALRUS_OK : WALRUS_E_EXISTS;
}

static struct balancer_action rest(const struct balancer_event *event, uint64_t now_ms)
{
    return (struct balancer_action){BALANCER_WAIT,
                                    now_ms + (event->is_marked ? LOOK_INTERVAL_MS : SETTLED_INTERVAL_MS)};
}

static struct balancer_action begin_round_if_due(struct balancer_state *state, const struct balancer_event *event,
                                                 uint64_t now_ms)
{
    if (!event->leads || (event->change_count == state->seen_change_count && now_ms < state->due_ms))
        return rest(event, now_ms);
    state->seen_change_count = event->change_count;
    state->has_changed = false;
    state->has_removed = false;
    state->next_node = 0;
    return (struct balancer_action){BALANCER_READ_LAYOUT};
}

static struct balancer_action end_round(struct balancer_state *state, const struct balancer_event *event, bool hurries,
                                        uint64_t now_ms)
{
    state->due_ms = now_ms + (hurries ? MOVING_INTERVAL_MS : SETTLED_INTERVAL_MS);
    return rest(event, now_ms);
}

/* A node that is slow or restarting must not lose the copies that it is receiving. */
static bool is_too_early(struct balancer_state *state, uint64_t now_ms)
{
    uint64_t id_sum = 0;
    for (unsigned i = 0; i < state->facts.node_count; i++) {
        if (!state->facts.nodes[i].answers)
            id_sum += state->facts.nodes[i].id;
    }
    if (id_sum > state->silent_id_sum)
        state->silent_since_ms = now_ms;
    state->silent_id_sum = id_sum;
    return id_sum != 0 && now_ms < state->silent_since_ms + SILENT_ELECTIONS * state->election_timeout_ms;
}

/* Only a shard's leader knows its voters for sure. */
static bool knows_all_voters(const struct balancer_state *state)
{
    for (unsigned id = FIRST_SHARD; id <= state->layout.shard_count; id++) {
        if (state->facts.shards[id].leader == 0)
            return false;
    }
    return true;
}

/* Whether a shard or a node is on its way. */
static bool is_moving(const struct balancer_state *state)
{
    const struct layout *layout = &state->layout;
    for (unsigned id = FIRST_SHARD; id <= layout->shard_count; id++) {
        if (!layout->shards[id].awaits_restore && !placement_is_settled(&layout->shards[id], &state->facts.shards[id]))
            return true;
    }
    return !layout->is_ready || state->has_removed || layout->node_count < state->facts.node_count;
}

static struct balancer_action remove_emptied(struct balancer_state *state, const struct balancer_event *event,
                                             uint64_t now_ms)
{
    const struct layout *layout = &state->layout;
    while (state->next_node < layout->node_count && knows_all_voters(state)) {
        const struct layout_node *node = &layout->nodes[state->next_node++];
        /* A removed node stops, so a shard that still has a copy on it would lose that copy. */
        if (node->duty == DUTY_LEAVING && !placement_uses_node(layout, &state->facts, node->id)) {
            state->has_removed = true;
            return (struct balancer_action){BALANCER_REMOVE_NODE, .node_id = node->id};
        }
    }
    return end_round(state, event, is_moving(state), now_ms);
}

static struct balancer_action choose_action(struct balancer_state *state, const struct balancer_event *event,
                                            uint64_t now_ms)
{
    bool has_succeeded = event->code == WALRUS_OK;
    if (event->is_stopping)
        return (struct balancer_action){BALANCER_EXIT};
    switch (state->action.verb) {
    case BALANCER_READ_LAYOUT:
        /* A directory that was founded on a backup first has the layout of a cluster that is gone. */
        if (has_succeeded && state->layout.directory_id == event->directory_id)
            return (struct balancer_action){BALANCER_TAKE_CENSUS};
        break;
    case BALANCER_TAKE_CENSUS:
        if (has_succeeded && !is_too_early(state, now_ms))
            return (struct balancer_action){BALANCER_UPDATE_LAYOUT};
        break;
    case BALANCER_UPDATE_LAYOUT:
        if (has_succeeded && !state->has_changed)
            return remove_emptied(state, event, now_ms);
        break;
    case BALANCER_REMOVE_NODE:
        return remove_emptied(state, event, now_ms);
    default:
        return begin_round_if_due(state, event, now_ms);
    }
    return end_round(state, event, true, now_ms);
}

/* A node that leaves the directory stops, and its copies with it. */
static void check_removal(const struct balancer_state *state)
{
    const struct layout_node *node = layout_find_node(&state->layout, state->action.node_id);
    INVARIANT(node != NULL && node->duty == DUTY_LEAVING);
    INVARIANT(!state->has_changed);
    for (unsigned id = FIRST_SHARD; id <= state->layout.shard_count; id++) {
        const struct shard_facts *facts = &state->facts.shards[id];
        INVARIANT(facts->leader != 0 && !layout_wants(&state->layout.shards[id], node->id));
        for (unsigned i = 0; i < facts->voter_count; i++)
            INVARIANT(facts->voters[i] != node->id);
    }
}

const struct balancer_action *balancer_step(struct balancer_state *state, const struct balancer_event *event,
                                            uint64_t now_ms)
{
    state->action = choose_action(state, event, now_ms);
    if (state->action.verb == BALANCER_REMOVE_NODE)
        check_removal(state);
    return &state->action;
}
