/*
 * recovery_step.h - the course of one `walrus cluster recover`. It reads no clock, takes no lock and does no I/O.
 *
 * Each step returns one action, which recovery.c carries out. A *look* is a survey and the plan that follows from it.
 */
#ifndef WALRUS_RECOVERY_RECOVERY_STEP_H
#define WALRUS_RECOVERY_RECOVERY_STEP_H

#include "network/cluster/recovery/recovery_plan.h"
#include "network/cluster/replica/peer_message.h"

/* The first number of CALL_RECOVERY. The next two are a shard and the id of its Raft group. The numbers are sent. */
enum recovery_verb {
    RECOVERY_SURVEY = 1, /* replies with JSON: the open replicas, and in "stored" all that have files */
    RECOVERY_FREEZE,     /* the recovery's number */
    RECOVERY_LEAD,       /* the last index of the chosen log, and the generation */
    RECOVERY_FOLLOW      /* the generation */
};

struct recovery_event {
    enum walrus_code code; /* of the last action, whose error is in state->error */
    bool is_stopping;
    uint64_t random; /* not 0 */
};

enum recovery_deed {
    RECOVER_BEGIN,       /* never returned */
    RECOVER_SLEEP,       /* for `sleep_ms` */
    RECOVER_SURVEY,      /* fill state->survey */
    RECOVER_READ_LAYOUT, /* into state->layout */
    RECOVER_CALL,        /* send `call` to `member` */
    RECOVER_MARK_LOST,   /* update the layout with recovery_mark_lost() */
    RECOVER_REPLY,       /* describe state->plan as the reply */
    RECOVER_END          /* with `code` and state->error */
};

struct recovery_action {
    enum recovery_deed deed;
    uint64_t sleep_ms;
    bool is_current; /* the layout must be */
    const struct roster_member *member;
    struct peer_call call;
    enum walrus_code code;
};

enum recovery_phase {
    RECOVERY_AWAITING_ELECTIONS,
    RECOVERY_FREEZING,
    RECOVERY_COMPARING, /* the frozen logs */
    RECOVERY_CONCLUDING,
    RECOVERY_AWAITING_LEADERS,
    RECOVERY_FINDING_LOST,
    RECOVERY_CHECKING, /* what is left to do */
    RECOVERY_AWAITING_VOTES
};

/* The caller sets the first five fields, and zeroes the rest. */
struct recovery {
    const struct cluster_config *config;
    struct walrus_error *error;
    bool only_plans;
    unsigned allowed_count;
    uint64_t allowed[MEMBERS_MAX]; /* the nodes that the operator has agreed to give up */

    enum recovery_phase phase;
    struct recovery_action action; /* the last one */
    uint64_t phase_end_ms;
    uint64_t look_end_ms;
    unsigned attempts;
    unsigned group_count; /* of the plan, that this attempt freezes */
    unsigned group;       /* that is being frozen or concluded, and its next node */
    unsigned next_node;
    bool has_frozen; /* some replica, perhaps */
    uint64_t frozen_for[SHARDS_MAX + 1];
    struct survey survey;
    struct layout layout;
    struct recovery_plan plan;
};

/* The action is valid until the next step. */
const struct recovery_action *recovery_step(struct recovery *state, const struct recovery_event *event,
                                            uint64_t now_ms);

/* The context is the plan. */
layout_editor recovery_mark_lost;

#endif
