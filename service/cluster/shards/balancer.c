#include "service/cluster/shards/balancer.h"

#include <inttypes.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/cluster/replica/peer.h"
#include "service/cluster/shards/census.h"

#define LOOK_INTERVAL_MS 250
#define MOVING_INTERVAL_MS 400
#define SETTLED_INTERVAL_MS 5000
#define SILENT_ELECTIONS 10 /* timeouts after which a node counts as down */

struct round {
    const struct layout *seen; /* before the census */
    const struct facts *facts;
    bool has_changed;
};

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

/* Facts that are older than the layout could make a move look finished. */
static enum walrus_code edit(struct layout *layout, void *context, struct walrus_error *error)
{
    struct round *round = context;
    (void)error;
    round->has_changed = layout->version != round->seen->version;
    if (round->has_changed)
        return WALRUS_E_EXISTS;
    round->has_changed = placement_note_facts(layout, round->facts);
    round->has_changed |= placement_step(layout, round->facts);
    tell_moves(round->seen, layout);
    return round->has_changed ? WALRUS_OK : WALRUS_E_EXISTS;
}

/* Returns true if a shard or a node is on its way. */
static bool remove_emptied(struct cluster_node *node, const struct layout *layout, const struct facts *facts)
{
    bool is_moving = !layout->is_ready;
    bool knows_all = true;
    for (unsigned id = 1; id <= layout->shard_count; id++) {
        is_moving |=
            !placement_is_settled(&layout->shards[id], &facts->shards[id]) && !layout->shards[id].awaits_restore;
        knows_all &= facts->shards[id].leader != 0;
    }
    for (const struct layout_node *member = layout->nodes; member < layout->nodes + layout->node_count; member++) {
        struct peer_call remove = {CALL_REMOVE, {member->id}};
        if (member->duty != DUTY_LEAVING || !knows_all || placement_uses_node(layout, facts, member->id))
            continue;
        (void)peer_call_leader(node->directory, node->config.address, &remove, NULL);
        is_moving = true;
    }
    return is_moving;
}

/* Since when the same nodes have been silent. */
struct silence {
    uint64_t id_sum;
    uint64_t since_ms;
};

/* A node that is slow or restarting must not lose the copies that it is receiving. */
static bool is_too_early(const struct cluster_node *node, const struct facts *facts, struct silence *silence)
{
    uint64_t id_sum = 0;
    for (unsigned i = 0; i < facts->node_count; i++)
        id_sum += facts->nodes[i].answers ? 0 : facts->nodes[i].id;
    if (id_sum > silence->id_sum)
        silence->since_ms = monotonic_ms();
    silence->id_sum = id_sum;
    return id_sum != 0 && monotonic_ms() < silence->since_ms + SILENT_ELECTIONS * node->config.election_timeout_ms;
}

/* Returns true if the next round should come soon. */
static bool balance(struct cluster_node *node, struct silence *silence)
{
    struct service *directory = node->directory->service;
    struct layout *layout = malloc(sizeof *layout);
    struct census *census = NULL;
    struct round round = {.seen = layout};
    bool hurries = true;
    if (layout != NULL && layout_read(directory, true, layout, NULL) == WALRUS_OK &&
        layout->directory_id == node->directory->group_id)
        census = census_take(node, layout);
    if (census != NULL && !is_too_early(node, &census->facts, silence)) {
        round.facts = &census->facts;
        if (layout_update(directory, edit, &round, NULL) == WALRUS_OK && !round.has_changed)
            hurries = remove_emptied(node, layout, &census->facts) || layout->node_count < census->roster.count;
    }
    census_free(census);
    free(layout);
    return hurries;
}

void *balancer_run(void *argument)
{
    struct cluster_node *node = argument;
    uint64_t seen_news = 0;
    uint64_t seen_state = 0;
    uint64_t due_ms = 0;
    struct silence silence = {0};
    while (node_wait(node, &seen_news, node->is_marked ? LOOK_INTERVAL_MS : SETTLED_INTERVAL_MS)) {
        struct replica *directory = node_directory(node);
        if (directory == NULL || !directory->leads || outbox_is_stalled(directory->outbox))
            continue;
        uint64_t state = seen_news + directory->members_index + directory->term;
        if (state != seen_state || monotonic_ms() >= due_ms) {
            seen_state = state;
            due_ms = balance(node, &silence) ? MOVING_INTERVAL_MS : SETTLED_INTERVAL_MS;
            due_ms += monotonic_ms();
        }
    }
    return NULL;
}
