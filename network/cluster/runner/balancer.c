#include "network/cluster/runner/balancer.h"

#include "service/base/clock.h"
#include "network/cluster/replica/peer.h"
#include "network/cluster/shards/census.h"
#include "network/cluster/runner/balancer_step.h"

static struct balancer_event observe(struct cluster_node *node, enum walrus_code code, uint64_t seen_news)
{
    struct replica *directory = node_directory(node);
    struct balancer_event event = {code, .is_stopping = node->stopping, .is_marked = directory != NULL};
    if (directory != NULL) {
        event.leads = replica_leads(directory) && !outbox_is_stalled(directory->outbox);
        event.directory_id = directory->group_id;
        event.change_count = seen_news + directory->members_index + directory->term;
    }
    return event;
}

static enum walrus_code take_census(struct cluster_node *node, struct balancer_state *state)
{
    struct census *census = census_take(node, &state->layout);
    if (census == NULL)
        return WALRUS_E_NO_MEMORY;
    state->facts = census->facts;
    census_free(census);
    return WALRUS_OK;
}

static enum walrus_code carry_out(struct cluster_node *node, struct balancer_state *state, uint64_t *seen_news)
{
    const struct balancer_action *action = &state->action;
    switch (action->verb) {
    case BALANCER_READ_LAYOUT:
        return layout_read(node->directory->service, READ_FRESH, &state->layout, NULL);
    case BALANCER_TAKE_CENSUS:
        return take_census(node, state);
    case BALANCER_UPDATE_LAYOUT:
        return layout_update(node->directory->service, balancer_edit, state, NULL);
    case BALANCER_REMOVE_NODE:
        return peer_call_leader(node->directory, node->config.address,
                                &(struct peer_call){CALL_REMOVE, {action->node_id}}, NULL);
    default:
        node_wait_until(node, seen_news, action->until_ms);
        return WALRUS_OK;
    }
}

void *balancer_run(void *argument)
{
    struct cluster_node *node = argument;
    struct balancer_state state = {node->config.election_timeout_ms};
    uint64_t seen_news = 0;
    enum walrus_code code = WALRUS_OK;
    for (;;) {
        const struct balancer_event event = observe(node, code, seen_news);
        if (balancer_step(&state, &event, monotonic_ms())->verb == BALANCER_EXIT)
            return NULL;
        code = carry_out(node, &state, &seen_news);
    }
}
