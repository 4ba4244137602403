/*
 * range_tree.h - disjoint ranges of entries in a treap: a search tree by sequence, and a heap by random priority.
 *
 * A node knows whether its subtree has a range that is ready or forgettable, and when its next lease ends. So each
 * operation is logarithmic. outstanding.h says what the ranges mean.
 */
#ifndef WALRUS_STORE_RANGE_TREE_H
#define WALRUS_STORE_RANGE_TREE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define OFFSET_UNKNOWN UINT64_MAX
#define NO_LEASE UINT64_MAX
#define NO_KEY UINT64_C(0)

struct holder;

/* A cursor can have more than a million, so every byte counts. */
struct outstanding_range {
    uint64_t first, end;               /* sequences */
    uint64_t first_offset, end_offset; /* of the stream; OFFSET_UNKNOWN where a range was cut */
    struct holder *holder;             /* NULL: given back */
    uint64_t lease_end_ns;             /* NO_LEASE: none, or it has ended */
    uint64_t taken_ns;                 /* when the holder took the oldest of them; all within one second */
    uint64_t key;                      /* a hash; NO_KEY: they have none, or it is not known */
    uint32_t deliveries;               /* how often each of them was taken */
    uint32_t backoff_ms;               /* of the group, when they were taken; 0: none */
    bool revocable : 1;                /* the end of the lease takes them from the holder */
    bool available : 1;                /* given back, or the lease has ended */
    bool is_later : 1;                 /* delayed by their own headers, until the first of them is due */
    bool is_rescheduled : 1;           /* they were given a due time, so their headers no longer count */
    bool is_last : 1;                  /* held in their last delivery, or orphaned (outstanding.h) */
    bool is_apart : 1;                 /* held, and never joined with a range of another taken_ns */
    /* private to this folder */
    bool is_as_loaded : 1;    /* with is_later: their delay is the one that the open found on record */
    bool waits : 1;           /* for an earlier range of its key */
    bool any_ready : 1;       /* in this subtree */
    bool any_forgettable : 1; /* likewise */
    uint32_t priority;
    uint64_t next_lease_end_ns; /* of this subtree */
    struct outstanding_range *left, *right;
    struct outstanding_range *next, *prev;          /* of the holder */
    struct outstanding_range *key_left, *key_right; /* key_order.h */
};

/* Whether it may be handed out. */
static inline bool range_is_ready(const struct outstanding_range *range)
{
    return range->available && !range->waits;
}

/* The header with a due time holds back only the first delivery, even if the clock is set back. */
static inline bool range_obeys_header(const struct outstanding_range *range)
{
    return range->deliveries == 0 && !range->holder && !range->is_rescheduled;
}

/* Whether a trim takes it out at every cluster level. Before level 4, other delayed ranges stay until they are due. */
static inline bool range_is_forgettable(const struct outstanding_range *range)
{
    return range->available || range->is_later || (range->key != NO_KEY && !range->holder);
}

static inline uint64_t range_tree_next_lease_end(const struct outstanding_range *root)
{
    return root ? root->next_lease_end_ns : NO_LEASE;
}

void range_tree_insert(struct outstanding_range **root, struct outstanding_range *range);

/* Takes out the range that begins at `first`, which must exist. */
struct outstanding_range *range_tree_extract(struct outstanding_range **root, uint64_t first);

/* After a change of one node whose children are up to date. */
void range_tree_sum_up(struct outstanding_range *node);

/* After a change of one range of the tree. */
void range_tree_sum_up_to(struct outstanding_range *root, const struct outstanding_range *changed);

/* The lowest range that is ready and ends after `sequence`, or NULL. */
struct outstanding_range *range_tree_ready_from(struct outstanding_range *root, uint64_t sequence);

struct outstanding_range *range_tree_first_forgettable(struct outstanding_range *root);

#endif
