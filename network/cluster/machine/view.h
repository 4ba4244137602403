/* view.h - what one node knows about its shard at one moment. */
#ifndef WALRUS_MACHINE_VIEW_H
#define WALRUS_MACHINE_VIEW_H

#include "service/net/address.h"
#include "service/base/wire.h"

#define MEMBERS_MAX 15

/* The numbers are sent to peers. */
enum node_role { ROLE_LEARNER, ROLE_FOLLOWER, ROLE_CANDIDATE, ROLE_LEADER };

enum node_health {
    HEALTH_OK,
    HEALTH_DIFFERS,  /* its state differs from a peer's, and no majority shows which is right */
    HEALTH_DAMAGED,  /* the node has found damage that no peer has healed yet; the rest of its copy serves */
    HEALTH_HEALING,  /* it applies nothing until it has what it needs from a peer */
    HEALTH_STALLED,  /* its disk completes no writes */
    HEALTH_DIVERGED, /* its state differed from the majority's, and it is copying that */
    HEALTH_FULL,     /* it cannot apply or store for lack of space */
    HEALTH_COUNT
};

#define DIGESTS_KEPT 4

/* Of the state machine after the Raft entry at `index`. */
struct digest {
    uint64_t index; /* 0: none */
    uint64_t sum;
};

struct member {
    uint64_t id;
    char address[ADDRESS_MAX];
    bool is_voter;
    uint64_t match_index; /* only on the leader: so much of the Raft log the member has */
    uint64_t silent_ms;   /* so long this node has led without hearing from the member */
};

struct replica_view {
    uint64_t id;
    enum node_role role;
    uint64_t term;
    uint64_t vote;
    uint64_t leader; /* 0: none is known */
    uint64_t last_index;
    uint64_t last_term;
    uint64_t commit_index;
    uint64_t applied_index;
    uint64_t change_index;   /* of the last applied entry that was not libraft's own */
    uint64_t applied_term;   /* of the last applied entry, */
    uint64_t applied_leader; /* and the node that proposed it */
    uint64_t snapshot_index;
    uint64_t membership_index;
    uint64_t members_index;  /* of the entry that lists `members`, committed or not */
    bool membership_settled; /* no change of the members is in progress */
    bool stale;              /* this node's own changes and barriers are not getting through */
    uint64_t fetch_done_bytes;
    uint64_t fetch_total_bytes; /* 0 unless the node is copying the log from a peer */
    uint64_t level;
    enum node_health health;
    bool sees_difference; /* a peer's digest differs from this node's, whichever is right */
    bool in_doubt;        /* the node may have lost Raft entries that it acknowledged, so it does not vote */
    uint64_t damages;     /* these three count since the start */
    uint64_t repairs;
    uint64_t scrubs;
    uint64_t scrub_done_bytes;
    uint64_t scrub_total_bytes; /* 0 unless a scrub is running */
    uint64_t room_bytes;        /* free beyond the reserve */
    int64_t clock_offset_ns;    /* from the majority's clocks */
    unsigned member_count;
    struct member members[MEMBERS_MAX];
};

/* "leader", "follower", "candidate" or "learner". */
const char *role_name(enum node_role role);

/* "ok", "differs", "damaged", "healing", "diverged", "full" or "stalled". */
const char *health_name(enum node_health health);

/* NULL if there is no such member. */
const struct member *view_member(const struct replica_view *view, uint64_t id);

/* Appends the reply to METRICS. */
void view_describe(const struct replica_view *view, struct buffer *json);

#endif
