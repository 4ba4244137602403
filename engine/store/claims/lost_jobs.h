/*
 * lost_jobs.h - jobs of an ordered group that were taken from a worker which is still ending them.
 *
 * A cancel or a move of the cursor takes a job away at once, but its worker learns that only later. For a holder that
 * has asked for it (walrus_cursor_keep_keys()), the job's key stays in use until the holder gives the job back or
 * leaves, or the job's timeout passes. A search passes over the jobs of such a key. Nothing here is durable, because a
 * crash ends all holds.
 *
 * It has no lock of its own. The calls that can free keys return whether they did, so that the caller wakes others.
 */
#ifndef WALRUS_STORE_LOST_JOBS_H
#define WALRUS_STORE_LOST_JOBS_H

#include "store/claims/outstanding.h"

/* Part of a handle. Zero-initialize it. */
struct key_keeper {
    const struct holder *holder; /* NULL: it keeps no keys */
    struct key_keeper *next, *prev;
};

struct lost_job {
    uint64_t sequence;
    uint64_t key;
    uint64_t lease_end_ns; /* NO_LEASE: none */
    const struct holder *holder;
};

/* Zero-initialize it. It owns no memory once all keepers have left. */
struct lost_jobs {
    struct lost_job *items; /* in the order of their sequences, so that all replicas export the same bytes */
    size_t count, capacity;
    struct key_keeper *keepers;
};

void lost_jobs_join(struct lost_jobs *lost, struct key_keeper *keeper, const struct holder *holder);
bool lost_jobs_leave(struct lost_jobs *lost, struct key_keeper *keeper);

/* The job's holder must have joined. False when out of memory. */
bool lost_jobs_add(struct lost_jobs *lost, const struct lost_job *job);

/* Forgets the jobs that their holder still has. */
void lost_jobs_drop_held(struct lost_jobs *lost, const struct outstanding *set);

bool lost_jobs_have_key(const struct lost_jobs *lost, uint64_t key);

/* NO_LEASE: none. */
uint64_t lost_jobs_next_lease_end(const struct lost_jobs *lost);

bool lost_jobs_give_back(struct lost_jobs *lost, const struct holder *holder, uint64_t first, uint64_t count);
bool lost_jobs_expire(struct lost_jobs *lost, uint64_t now_ns);
void lost_jobs_clear(struct lost_jobs *lost);

#endif
