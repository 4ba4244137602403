/* view.h - what one node knows about its shard at one moment. */
#ifndef WALRUS_REPLICA_VIEW_H
#define WALRUS_REPLICA_VIEW_H

#include "service/net/address.h"
#include "service/base/wire.h"

#define MEMBERS_MAX 15

/* The numbers are sent to peers. */
enum node_role { ROLE_LEARNER, ROLE_FOLLOWER, ROLE_CANDIDATE, ROLE_LEADER };

struct member {
    uint64_t id;
    char address[ADDRESS_MAX];
    bool is_voter;
    uint64_t match_index; /* only on the leader: so much of the Raft log the member has */
    uint64_t silent_ms;   /* so long this node has led without hearing from the member */
};

struct shard_view {
    uint64_t id;
    enum node_role role;
    uint64_t term;
    uint64_t vote;
    uint64_t leader; /* 0: none is known */
    uint64_t last_index;
    uint64_t commit_index;
    uint64_t applied_index;
    uint64_t change_index;   /* of the last applied entry that was not libraft's own */
    uint64_t applied_term;   /* of the last applied entry, */
    uint64_t applied_leader; /* and the node that proposed it */
    uint64_t snapshot_index;
    uint64_t membership_index;
    bool membership_settled; /* no change of the members is in progress */
    bool stale;              /* this node's own changes and barriers are not getting through */
    uint64_t fetch_done_bytes;
    uint64_t fetch_total_bytes; /* 0 unless the node is copying the log from a peer */
    unsigned member_count;
    struct member members[MEMBERS_MAX];
};

/* "leader", "follower", "candidate" or "learner". */
const char *role_name(enum node_role role);

/* NULL if there is no such member. */
const struct member *view_member(const struct shard_view *view, uint64_t id);

/* Appends the reply to METRICS. */
void view_describe(const struct shard_view *view, struct buffer *json);

#endif
