/* groups.h - what the checks know about each Raft group. They tell groups apart by their id and their generation. */
#ifndef WALRUS_SIMULATION_GROUPS_H
#define WALRUS_SIMULATION_GROUPS_H

#include "tests/simulation/simulation.h"

/* Numbers by term or by index. 0: none is known yet. */
struct table {
    uint64_t *values;
    size_t count;
};

struct group {
    struct group *next;
    uint64_t id;
    uint64_t generation_id;
    struct table leaders;
    struct table entries; /* a sum of each committed one */
    struct table terms;   /* of the committed entries */
    struct table members; /* a sum of each committed change of members */
    struct table states;  /* a sum of the state machine after each chunk */
    uint64_t commit_index;
    uint64_t applied_index; /* of the last chunk that any replica has applied */
    /* By node, while it is in doubt: one more than the commit index at which that began. */
    uint64_t doubted_at[SIM_NODES_MAX + 1];
    /* By node: its highest term that has a leader. */
    uint64_t led_terms[SIM_NODES_MAX + 1];
    /* By node: the last committed entry that it has acknowledged since its last doubt. */
    uint64_t acknowledged[SIM_NODES_MAX + 1];
    /* The rest is for majority_checks.c. A set of nodes is a mask. */
    uint64_t members_index; /* of the last committed change of members */
    uint64_t member_nodes;
    bool has_own_log[SIM_NODES_MAX + 1]; /* the node has served a log, and has not fetched a whole one since */
    uint64_t copies[SIM_NODES_MAX + 1];  /* one more than the index of a peer's state that awaits its load, or 0 */
    bool is_replaced;                    /* by a recovery; the next four count from then on */
    bool was_led_since;
    uint64_t survivor_nodes;
    uint64_t present_nodes;
    uint64_t unjudged_runs[SIM_NODES_MAX + 1]; /* `end_count` of a process that was running then */
};

struct group *group_of(const struct replica *replica);
struct group *group_with(uint64_t id, uint64_t generation_id);

uint64_t table_get(const struct table *table, uint64_t key);

/* Stores the value if it is the first for its key. False if the first was another. */
bool table_agrees(struct table *table, uint64_t key, uint64_t value);

#endif
