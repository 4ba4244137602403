/*
 * generation.h - the part that one replica plays in `walrus cluster recover`.
 *
 * A recovery has a number and two steps. First, every surviving replica *freezes* for that number: it stores the
 * number, and neither takes nor sends Raft messages. It freezes for each number at most once, and only for a growing
 * one. So of two recoveries that share a replica, only one can freeze all its survivors. Second, the replica with the
 * best log stores the new *generation*, and appends an entry that lists the survivors (takeover.h). The others store
 * the generation when they hear of it, and go on.
 *
 * Replicas of different generations exchange nothing but their status and the calls of a recovery. A replica that sees
 * a successor of its generation without itself is *given up*. It stores that, and never runs again.
 */
#ifndef WALRUS_REPLICA_GENERATION_H
#define WALRUS_REPLICA_GENERATION_H

#include "network/cluster/replica/replica.h"

#define KEEP_OLD_COPIES "Keep the old directory while a shard is missing, because it may have the only copy"

/* Returns once the replica's Raft log cannot change. WALRUS_E_WOULD_BLOCK if it has seen this number or a higher one.
 */
enum walrus_code generation_freeze(struct replica *replica, uint64_t number, struct walrus_error *error);

/* Begins the generation with this replica's log. It must still be frozen for it, with a log of `last_index` entries. */
enum walrus_code generation_lead(struct replica *replica, const struct generation *generation, uint64_t last_index,
                                 struct walrus_error *error);

/* Ends the recovery for another survivor. */
enum walrus_code generation_follow(struct replica *replica, const struct generation *generation,
                                   struct walrus_error *error);

enum generation_verdict {
    GENERATION_SAME,
    GENERATION_FOLLOW,  /* this replica is a survivor of the peer's generation: see generation_follow() */
    GENERATION_GIVE_UP, /* the peer's generation goes on without it: see generation_give_up() */
    GENERATION_OTHER    /* it must ignore the peer */
};

/* Compares the generation in a peer's report with this replica's. It changes nothing. */
enum generation_verdict generation_judge(struct replica *replica, const struct report *report);

/* Stores that the generation with the id `by` goes on without this replica, and stops the replica. */
void generation_give_up(struct replica *replica, uint64_t by);

/* Judges a report, and acts on the verdict. Returns true if the two replicas now have the same generation. */
bool generation_compare(struct replica *replica, const struct report *report);

/*
 * For a replica of a directory that a peer has replaced with --recover. That peer may only have been cut off from a
 * majority that works. So a replica that has just started takes part in no election, and is given up if it finds no
 * leader either. Returns true in that case.
 */
bool generation_must_give_way(struct replica *replica, uint64_t peer);

/* Fails with the reason if the replica was given up. */
enum walrus_code generation_check_kept(struct replica *replica, struct walrus_error *error);

#endif
