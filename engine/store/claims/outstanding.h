/*
 * outstanding.h - which entries that a cursor has passed are not done with: those that a handle has taken, and those
 * that wait to be handed out again because they were given back or their lease ended.
 *
 * A range without a holder that has a lease is *delayed*: it becomes available when that lease ends.
 *
 * In an ordered group a range has the key of its entries. It *waits* while an earlier range has the same key, whatever
 * the state of that one is, so only a removal lets the next job of a key go. A range is *ready* if it is available and
 * does not wait.
 *
 * A range is *orphaned* if it has lost its holder in its last delivery under a limit. It is available like any other,
 * and stays orphaned until it changes hands. From the time in its `taken_ns` on it is also *overdue*.
 *
 * A set of disjoint ranges, neighbours of the same kind joined, so that memory is bounded by what is outstanding and
 * not by how many entries were ever taken: a consumer that acknowledges in the order of taking has one range.
 *
 * No lock of its own: the cursor's guards it. What can fail: only what adds a node, for want of memory; nothing has
 * changed then.
 */
#ifndef WALRUS_STORE_OUTSTANDING_H
#define WALRUS_STORE_OUTSTANDING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/claims/range_tree.h"

/* A range that is due later is read again whenever one of its entries is due. */
#define LATER_RANGE_MAX 64U

/* Who has taken entries: part of a handle. Zero-initialised he has none. */
struct holder {
    struct outstanding_range *first; /* his ranges, in no order */
    bool backs_off;                  /* one of them has or had a backoff */
    bool is_handle;                  /* otherwise an acknowledgement or a move holds them while it syncs */
};

/* Zero-initialised it is empty. */
struct outstanding {
    struct outstanding_range *root;
    uint64_t held_entries; /* by somebody, lease ended or not */
    uint64_t given_back_entries;
    _Atomic uint64_t delayed_entries; /* of those; an open reads it without the lock */
    uint64_t later_entries;           /* of the delayed ones */
    size_t range_count;
    struct outstanding_range *by_key;
    size_t keyed_ranges;
    uint64_t keyed_entries;
    uint64_t key_count;
    uint64_t keyed_end; /* the keys of the entries before it are known */
    bool has_released;  /* a removal has ended a wait for a key; the owner resets it */
    bool has_rescheduled; /* some range is or was rescheduled */
    bool has_new_orphan; /* a range was orphaned; the owner resets it */
    uint64_t timed_out_entries; /* taken from their holders by outstanding_expire(); the owner resets it */
    uint64_t last_entries; /* in their last delivery, or orphaned */
    uint64_t orphans_first, orphans_end; /* no range outside of these is orphaned */
    /* Nobody has held these entries: they are outstanding because of a cancel or a new due time. Not stored. */
    uint64_t untouched_first, untouched_end;
    uint64_t random;
    struct outstanding_range *spare; /* saves an allocation for each take */
};

static inline bool outstanding_is_delayed(const struct outstanding_range *range)
{
    return !range->holder && !range->available;
}

/* The entries that are not the first of their key. */
static inline uint64_t outstanding_waiting_for_key(const struct outstanding *set)
{
    return set->keyed_entries - set->key_count;
}

/* Empties the set and frees its memory; nobody holds anything any more. */
void outstanding_clear(struct outstanding *set);

/* NULL: there is none. */
struct outstanding_range *outstanding_first(const struct outstanding *set);
/* The lowest range that ends behind `sequence`: it holds it, or else lies behind it. */
struct outstanding_range *outstanding_from(const struct outstanding *set, uint64_t sequence);
/* The lowest range that is ready. */
struct outstanding_range *outstanding_first_available(const struct outstanding *set);

/* The lowest range that is overdue. */
struct outstanding_range *outstanding_first_overdue(struct outstanding *set, uint64_t now_ns);

/* The earliest time from which a range is overdue. NO_LEASE: none is orphaned. */
uint64_t outstanding_overdue_from(struct outstanding *set);

/* Whether an entry before `sequence` has the key. False for NO_KEY. */
bool outstanding_has_key_before(const struct outstanding *set, uint64_t key, uint64_t sequence);

/* The end of what is available without a gap from `first` on, at most `limit`. */
uint64_t outstanding_available_end(const struct outstanding *set, uint64_t first, uint64_t limit);

/* The lowest sequence that is outstanding when first .. end - 1 are not; `otherwise` if nothing is. */
uint64_t outstanding_low_without(const struct outstanding *set, uint64_t first, uint64_t end, uint64_t otherwise);

/* Whether `holder` holds every entry first .. end - 1. */
bool outstanding_holds(const struct outstanding *set, const struct holder *holder, uint64_t first, uint64_t end);

/* What is taken: sequences and the stream offsets that belong to them. */
struct outstanding_span {
    uint64_t first, end;
    uint64_t first_offset, end_offset;
};

/* The terms on which entries change hands. */
struct claim_terms {
    struct holder *holder; /* NULL: they are given back */
    uint64_t lease_end_ns; /* without a holder: the end of their delay */
    uint64_t taken_ns;
    bool revocable;
    uint32_t backoff_ms;
    bool is_last;   /* the delivery is their last; without a holder, they are orphaned */
    bool is_apart;  /* the delivery counts for a limit; entries keep this flag for as long as anybody holds them */
    int deliveries; /* added to the count of each entry: -1, 0 or 1 */
};

#define CLAIM_NONE ((struct claim_terms){.lease_end_ns = NO_LEASE})

static inline uint32_t deliveries_changed(uint32_t deliveries, int change)
{
    bool at_limit = deliveries == (change < 0 ? 0 : UINT32_MAX);
    return at_limit ? deliveries : deliveries + (uint32_t)change;
}

/* Entries that were not outstanding become the holder's. False when out of memory. */
bool outstanding_add(struct outstanding *set, const struct outstanding_span *span, const struct claim_terms *claim);

/*
 * Makes one entry that was never delivered outstanding, or replaces its state. With a `due_ns` other than NO_LEASE it
 * is due later, and with `may_join` it can then share a range with the entries before it. False when out of memory.
 */
bool outstanding_pass_over(struct outstanding *set, const struct outstanding_span *span, uint64_t key, uint64_t due_ns,
                           bool may_join);

/* Gives one outstanding entry its key. False when out of memory. */
bool outstanding_set_key(struct outstanding *set, const struct outstanding_span *span, uint64_t key);

/* Forgets all keys, so that nothing waits. */
void outstanding_drop_keys(struct outstanding *set);

/* After a load: the delayed entries that were never delivered count as due later. */
void outstanding_mark_later(struct outstanding *set);

/*
 * The system's clock has jumped ahead. The entries that are due later become available, so that their headers are read
 * again, and the delays of rescheduled entries get shorter by the jump. All other delays get shorter by `slept_ns`, the
 * part of the jump during which the machine slept. Leases stay, because their holders have slept too.
 */
void outstanding_follow_jump(struct outstanding *set, uint64_t jump_ns, uint64_t slept_ns);

/* Adds a copy of a range, from its public fields, without joining it to a neighbour. False when out of memory. */
bool outstanding_restore(struct outstanding *set, const struct outstanding_range *range);

/* Makes sure that no range reaches over first or end, for the calls below. False when out of memory. */
bool outstanding_cut(struct outstanding *set, uint64_t first, uint64_t end);

/* Entries change hands: all that is outstanding in first .. end - 1 becomes the holder's (NULL: is given back). Cut
 * before. */
void outstanding_pass(struct outstanding *set, uint64_t first, uint64_t end, const struct claim_terms *claim);

/* Sets the delivery count of all that is outstanding in first .. end - 1. Cut before. */
void outstanding_set_deliveries(struct outstanding *set, uint64_t first, uint64_t end, uint32_t deliveries);

/* Sets that flag of all that is outstanding in first .. end - 1, and joins no ranges. Cut before. */
void outstanding_set_rescheduled(struct outstanding *set, uint64_t first, uint64_t end, bool is_rescheduled);

/* Notes that first .. end - 1 have just become outstanding, although no consumer has reached them. */
void outstanding_note_untouched(struct outstanding *set, uint64_t first, uint64_t end);

/* How many entries in first .. end - 1 are outstanding and were delivered before. */
uint64_t outstanding_delivered(const struct outstanding *set, uint64_t first, uint64_t end);

/* What is outstanding in first .. end - 1 is so no more. Cut before. */
void outstanding_remove(struct outstanding *set, uint64_t first, uint64_t end);

/* Gives back all that the holder has, without a delay. False: he had nothing. */
bool outstanding_release(struct outstanding *set, struct holder *holder);

/*
 * What is available and lies before `sequence` is outstanding no more; returns how many entries. The same holds for
 * delayed entries that are due later or have a key, because these would hold up others.
 */
uint64_t outstanding_forget_before(struct outstanding *set, uint64_t sequence);

/* The same for all other entries without a holder, which are delayed. It visits each range before `sequence`. */
uint64_t outstanding_forget_delayed_before(struct outstanding *set, uint64_t sequence);

/* How many entries in first .. end - 1 are outstanding. It visits each of their ranges. */
uint64_t outstanding_count(const struct outstanding *set, uint64_t first, uint64_t end);

/* Leases that end by `now_ns` have ended: their entries are available, though still their holder's until somebody else
 * takes them, unless they are revocable. Revocable ones with a backoff are delayed first. True: there were some. */
bool outstanding_expire(struct outstanding *set, uint64_t now_ns);
/* NO_LEASE: none. */
uint64_t outstanding_next_lease_end(const struct outstanding *set);

/* How many entries are still delayed at `now_ns`. */
uint64_t outstanding_delayed_at(const struct outstanding *set, uint64_t now_ns);

/* Sets the end of the delay of each range to what `due` returns (NO_LEASE: none). No range may have a holder. */
void outstanding_reschedule(struct outstanding *set,
                            uint64_t (*due)(const struct outstanding_range *range, const void *context),
                            const void *context);

/* Calls visit for each range in order. */
void outstanding_each(const struct outstanding *set, void (*visit)(struct outstanding_range *range, void *context),
                      void *context);

#endif
