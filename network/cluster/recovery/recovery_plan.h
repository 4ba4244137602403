/* recovery_plan.h - decides what a recovery does, from the answers of the nodes. It calls nothing and changes nothing.
 */
#ifndef WALRUS_RECOVERY_RECOVERY_PLAN_H
#define WALRUS_RECOVERY_RECOVERY_PLAN_H

#include "network/cluster/placement/layout.h"
#include "network/cluster/replica/roster.h"

/* One node's copy of one Raft group. */
struct surveyed_copy {
    uint64_t shard;
    uint64_t group_id;
    bool awaits_layout; /* it opens only once the directory has a leader */
    bool is_running;    /* otherwise only its files exist, and the rest is zero */
    struct report report;
    unsigned voter_count; /* in its own list of members */
    uint64_t voters[MEMBERS_MAX];
};

struct surveyed_node {
    struct roster_member member;
    bool answers;
    unsigned copy_count;
    struct surveyed_copy *copies;
};

/* The members of the Raft group that has all nodes, by id. */
struct survey {
    uint64_t widest_shard;
    uint64_t widest_id;
    unsigned node_count;
    struct surveyed_node nodes[MEMBERS_MAX];
};

enum group_need {
    GROUP_WORKS,
    GROUP_NEEDS_RECOVERY,
    GROUP_IS_LOST,   /* no survivor has a copy, and the layout does not say so yet */
    GROUP_IS_MISSING /* the layout says so */
};

struct group_plan {
    uint64_t shard;
    uint64_t group_id;
    enum group_need need;
    bool is_settled; /* it works, every copy votes, and none is stale */
    /* The rest is for GROUP_NEEDS_RECOVERY. */
    const struct surveyed_copy *winner;
    struct generation next; /* without its id */
    uint64_t frozen_for;    /* the number for which all its copies are frozen, or 0 */
    unsigned copy_count;
    uint64_t copies[MEMBERS_MAX]; /* the nodes to freeze: the survivors, and those that cannot follow the winner */
};

/* It points into the survey. */
struct recovery_plan {
    bool has_work;
    unsigned given_up_count;
    uint64_t given_up[MEMBERS_MAX];
    unsigned group_count;
    struct group_plan groups[SHARDS_MAX + 1]; /* the first is the one that has all nodes */
};

/*
 * `layout` is NULL without shards. WALRUS_E_WOULD_BLOCK if the answers may still change by themselves, and
 * WALRUS_E_INVALID if no recovery is safe.
 */
enum walrus_code recovery_plan_make(const struct survey *survey, const struct layout *layout,
                                    struct recovery_plan *plan, struct walrus_error *error);

/* Whether the plan may lack shards, because the layout that node `asker` has stored is old or a copy cannot open yet.
 */
bool recovery_plan_may_be_incomplete(const struct survey *survey, const struct recovery_plan *plan, uint64_t asker);

/* NULL if there is none. */
const struct surveyed_copy *survey_find_copy(const struct surveyed_node *node, uint64_t shard, uint64_t group_id);
const struct surveyed_node *survey_find_node(const struct survey *survey, uint64_t id);

/* Whether the first replica is of a later generation, or has a better Raft log. */
bool recovery_is_ahead(const struct report *a, const struct report *b);

#endif
