/*
 * majority.h - the test before every step that destroys data or expels a node: does a majority of the voters confirm
 * it, each from its own knowledge? "Majorities" in docs/internals/cluster.md lists the steps.
 *
 * The caller adds each node that agrees. This file decides whose word counts. A voter that does not count still
 * belongs to the total, so two majorities always share a voter.
 */
#ifndef WALRUS_REPLICA_MAJORITY_H
#define WALRUS_REPLICA_MAJORITY_H

#include "network/cluster/replica/replica.h"

enum majority_subject {
    /* Which data is right. An unconfirmed copy only repeats its donor, so the two have one vote: the donor's. */
    MAJORITY_ON_DATA,
    /* Who leads or can lead. A node in doubt may have forgotten a term, a vote or entries. */
    MAJORITY_ON_LEADER,
    /* Whether the Raft group is running in this generation. Every voter counts. */
    MAJORITY_ON_PRESENCE
};

struct majority {
    enum majority_subject subject;
    unsigned voter_count;
    unsigned confirming_count;
    uint64_t uncounted[MEMBERS_MAX]; /* the ids of the voters; 0 for one that has confirmed */
};

struct majority majority_of_voters(enum majority_subject subject, const uint64_t *ids, unsigned count);
struct majority majority_of_roster(enum majority_subject subject, const struct roster *roster);

bool majority_is_independent(enum majority_subject subject, const struct report *report);

/* Counts the node `id`, unless it is no voter, has been counted, or is not independent. */
void majority_add(struct majority *majority, uint64_t id, const struct report *report);

/* Likewise for this node. */
void majority_add_self_locked(struct majority *majority, const struct replica *replica);

bool majority_confirms(const struct majority *majority);

/* Whether the report is of a leader that a majority of its roster answers. The node `absent_id` does not count. */
bool majority_backs_leader(const struct report *leader, const struct roster *roster, uint64_t absent_id);

/* Whether a majority of the replica's generation is running, as this node or a leader has seen it. */
bool majority_is_present(struct replica *replica);

/*
 * Whether the files of one of several shards may be old, and list no other member. The replica is a majority of that
 * roster, but other voters may have joined since. It waits for one of them, for a recovery, or for
 * `is_confirmed_alone`. The directory and a cluster without shards have no layout to ask, so they do not wait.
 */
bool majority_is_unknown(struct replica *replica);

#endif
