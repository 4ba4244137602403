/*
 * member_change.h - one call to add, move or remove a member, or to transfer the leadership, as a step.
 *
 * The step refuses a change that would cost the majority, and otherwise repeats its request to the leader's loop until
 * the view shows the change. It does not block, read a clock or use a socket. admin.c carries out its actions.
 */
#ifndef WALRUS_RAFT_MEMBER_CHANGE_H
#define WALRUS_RAFT_MEMBER_CHANGE_H

#include "network/cluster/replica/peer.h"

enum change_state {
    CHANGE_UNPROBED, /* a join, whose node has not answered at its address yet */
    CHANGE_PROBING,
    CHANGE_PENDING,
    CHANGE_ENDED
};

struct member_change {
    enum change_state state;
    enum peer_operation operation; /* CALL_JOIN, CALL_MOVE, CALL_REMOVE or CALL_TRANSFER */
    uint64_t id;
    const char *address;
    uint64_t keeps; /* of a removal: so many other voters must be alive and without doubt */
    uint64_t election_timeout_ms;
    uint64_t began_ms;
    uint64_t deadline_ms;
};

/* What a member has reported since the change began. An earlier report may be from before a loss of its files. */
enum member_word { WORD_SOUND, WORD_IN_DOUBT, WORD_AWAITED };

struct change_event {
    const struct replica_view *view;
    enum member_word words[MEMBERS_MAX]; /* in the order of the view's members */
    bool is_unfit;                       /* the node of the change reports that it should not lead */
    bool is_stopping;
    /* After CHANGE_PROBE: the node's report, or else why there is none. */
    const struct report *report;
    const struct walrus_error *failure;
};

enum change_action_kind {
    CHANGE_WAIT,       /* until the view changes, or `next_ms` */
    CHANGE_ASK_LEADER, /* call member_change_request(), wake the loop, and wait likewise */
    CHANGE_PROBE,      /* ask the node for its status, at the address of the change */
    CHANGE_REDIRECT,   /* reply with `leader_address`, which points into the view */
    CHANGE_REPLY       /* with `code` */
};

struct change_action {
    enum change_action_kind kind;
    uint64_t next_ms;
    const char *leader_address;
    enum walrus_code code;
};

/* The change points into `caller` and `call`. */
struct member_change member_change_of(const struct greeting *caller, const struct peer_call *call,
                                      const struct cluster_config *config, uint64_t now_ms);

bool member_change_needs_reports(const struct member_change *change);

enum member_word member_change_word(const struct member_change *change, const struct report *report);

/* Fills `error` for a CHANGE_REPLY that is a failure. */
struct change_action member_change_step(struct member_change *change, const struct change_event *event, uint64_t now_ms,
                                        struct walrus_error *error);

/* Adds the change to the requests for the loop of node `own_id`. */
void member_change_request(const struct member_change *change, uint64_t own_id, struct leader_requests *requests);

#endif
