/* roster.h - the members of a cluster and their reports, as one node knows them without Raft. */
#ifndef WALRUS_REPLICA_ROSTER_H
#define WALRUS_REPLICA_ROSTER_H

#include "network/cluster/machine/view.h"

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

#define ANCESTORS_KEPT 8

/* The outcome of a Raft group's last recovery; see generation.h. All zero before the first one. */
struct generation {
    uint64_t number; /* grows with each recovery */
    uint64_t id;     /* random; every greeting has it */
    uint64_t term;   /* of the Raft entry that lists the survivors */
    unsigned survivor_count;
    uint64_t survivors[MEMBERS_MAX];
    uint64_t ancestors[ANCESTORS_KEPT]; /* the ids of the generations before it, the newest first; then zeros */
};

/* This node's two clocks at one moment. */
struct clock_pair {
    int64_t monotonic_ns;
    int64_t wall_ns;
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
    bool is_empty; /* it belongs to no cluster yet, and leaves the founding to another node */
    bool has_log;  /* though it is empty, it has a single node's log to found a cluster on */
    uint64_t run;  /* tells two nodes with one id apart; 0 before level 3 */
    uint64_t term;
    uint64_t last_index;
    uint64_t last_term;
    uint64_t our_epoch; /* of the asking node's session, as far as it has applied */
    uint64_t wall_ns;   /* its clock */
    uint64_t room_bytes;
    struct digest digests[DIGESTS_KEPT];
    uint64_t copied_index; /* see struct identity; 0 before level 4 */
    /* The monitor adds these four. */
    bool is_after_join; /* this node had joined when it asked */
    struct clock_pair asked_at;
    int64_t clock_ns;        /* its wall clock, less our monotonic clock */
    uint64_t our_free_bytes; /* when the answer came */
    /* For recoveries. A node before level 3 reports none of these. */
    struct generation generation;
    uint64_t promised;
    uint64_t replaced_id;
    uint64_t state_index; /* of the last Raft entry that its state includes */
    bool is_loaded;
    bool is_stale;
    bool refounds; /* it is starting with --recover */
    unsigned heard_count;
    uint64_t heard[MEMBERS_MAX]; /* the members that answer it */
};

/* NULL if there is no such member. */
const struct roster_member *roster_find(const struct roster *roster, uint64_t id);
unsigned roster_voters(const struct roster *roster);
void roster_of_view(const struct replica_view *view, struct roster *roster);
bool roster_equals(const struct roster *a, const struct roster *b);

void roster_save(const struct roster *roster, struct buffer *to);

/* Leaves the roster empty if the bytes are malformed or missing. */
void roster_load(struct roster *roster, struct wire_reader *from);

bool generation_lists(const struct generation *generation, uint64_t node);

/*
 * Whether a replica has the history of `newest`: it is of that generation, or it is one of its survivors and has
 * stayed frozen since. `own` and `promised` are the replica's.
 */
bool generation_includes(const struct generation *newest, uint64_t node, const struct generation *own,
                         uint64_t promised);

/* Whether `later` has replaced `earlier`. Otherwise the two were recovered apart, and neither may stop the other. */
bool generation_replaces(const struct generation *later, const struct generation *earlier);

void generation_save(const struct generation *generation, struct buffer *to);

/* Gives zeros if the bytes are missing. */
void generation_load(struct generation *generation, struct wire_reader *from);

#endif
