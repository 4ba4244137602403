/*
 * balancer_step.h - decides when placement.h is applied to the layout, and when an emptied node is removed.
 *
 * It reads no clock, takes no lock and does no I/O. Each step returns one action, which balancer.c carries out.
 */
#ifndef WALRUS_RUNNER_BALANCER_STEP_H
#define WALRUS_RUNNER_BALANCER_STEP_H

#include "network/cluster/placement/placement.h"

struct balancer_event {
    enum walrus_code code; /* of the last action */
    bool is_stopping;
    bool is_marked;
    bool leads; /* this node leads the directory, and its changes get through */
    uint64_t directory_id;
    uint64_t change_count; /* changes with the layout, and with the directory's members and term */
};

enum balancer_verb {
    BALANCER_WAIT, /* until `until_ms`, or until the node has news */
    BALANCER_EXIT,
    BALANCER_READ_LAYOUT,   /* read the current layout into state->layout */
    BALANCER_TAKE_CENSUS,   /* ask all nodes, and set state->facts */
    BALANCER_UPDATE_LAYOUT, /* with balancer_edit() */
    BALANCER_REMOVE_NODE    /* ask the directory's leader to remove `node_id` */
};

struct balancer_action {
    enum balancer_verb verb;
    uint64_t until_ms;
    uint64_t node_id;
};

/* Starts zeroed, apart from the first field. */
struct balancer_state {
    uint64_t election_timeout_ms;
    struct balancer_action action; /* the last one */
    uint64_t seen_change_count;
    uint64_t due_ms;
    uint64_t silent_id_sum; /* of the nodes that did not answer the last census */
    uint64_t silent_since_ms;
    /* The rest belongs to one round. */
    struct layout layout;
    struct facts facts;
    bool has_changed;   /* the layout, by this round or by another writer */
    bool has_removed;   /* a node */
    unsigned next_node; /* of the layout, to look at for a removal */
};

/* The action is valid until the next step. */
const struct balancer_action *balancer_step(struct balancer_state *state, const struct balancer_event *event,
                                            uint64_t now_ms);

/* The context is the state. */
layout_editor balancer_edit;

#endif
