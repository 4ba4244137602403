/* roster.h - the members of a cluster and their reports, as one node knows them without Raft. */
#ifndef WALRUS_NODE_ROSTER_H
#define WALRUS_NODE_ROSTER_H

#include "service/replica/view.h"

struct roster_member {
    uint64_t id;
    bool is_voter;
    char address[ADDRESS_MAX];
    char resolved[ADDRESS_MAX]; /* the numeric address at which it last answered, or empty */
};

/* A node keeps this apart from its Raft log, because it needs its peers most when that log is lost. */
struct roster {
    uint64_t index; /* of the Raft entry that lists these members */
    unsigned count;
    struct roster_member members[MEMBERS_MAX];
};

/* A node's answer to CALL_STATUS. A node of level 1 reports only its role and term. */
struct report {
    uint64_t id;
    bool is_asked;  /* a call has ended, with or without an answer */
    bool answers;   /* the last call got an answer */
    bool is_slow;   /* it has failed a read's round since */
    uint64_t level; /* the highest that it supports; 0: it has never answered */
    bool is_leader;
    bool is_settled; /* its roster is committed */
    bool in_doubt;
    bool is_unfit; /* it should not lead */
    bool is_sound; /* its copy is whole, and has room */
    bool is_empty; /* it belongs to no cluster yet */
    bool has_log;  /* though it is empty, it has a single node's log to found a cluster on */
    uint64_t term;
    uint64_t last_index;
    uint64_t last_term;
    uint64_t our_epoch; /* of the asking node's session, as far as it has applied */
    int64_t clock_ns;   /* its wall clock, less our monotonic clock */
    uint64_t room_bytes;
    uint64_t our_free_bytes; /* when the answer came */
    struct digest digests[DIGESTS_KEPT];
};

/* NULL if there is no such member. */
const struct roster_member *roster_find(const struct roster *roster, uint64_t id);
unsigned roster_voters(const struct roster *roster);
void roster_of_view(const struct shard_view *view, struct roster *roster);
bool roster_equals(const struct roster *a, const struct roster *b);

void roster_save(const struct roster *roster, struct buffer *to);

/* Leaves the roster empty if the bytes are malformed or missing. */
void roster_load(struct roster *roster, struct wire_reader *from);

#endif
