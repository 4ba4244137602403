/*
 * directory_space.h - the disk space of all topics below each namespace, and its limit, the *budget*.
 *
 * Each topic adds its blocks to the sums of the namespaces above it, up to the root. So a new block costs one step for
 * each level, however many topics there are. A deleted topic does not count. retain/budget.h decides what a budget
 * frees.
 */
#ifndef WALRUS_STORE_DIRECTORY_SPACE_H
#define WALRUS_STORE_DIRECTORY_SPACE_H

#include "store/state/log_state.h"

#pragma GCC visibility push(hidden)

struct directory_space {
    struct directory_space *above; /* nullptr for the root; constant while a topic is below it */
    _Atomic uint64_t bytes;
    _Atomic uint64_t waiting_bytes; /* of those, in finished blocks that wait for packing */
    _Atomic uint64_t limit_bytes;   /* 0: it has no budget */
    _Atomic uint64_t ceiling_bytes; /* while the budget cannot be met: the use that calls for the next plan; else 0 */
};

/* Makes the topic count below `space` from now on, or nowhere if that is nullptr. Needs the topic's lock. */
void directory_space_enter_locked(struct walrus_topic *topic, struct directory_space *space);

/* Call it when the topic's blocks have changed. It tells the janitor if a budget is exceeded. Needs the topic's lock.
 */
void directory_space_recount_locked(struct walrus_topic *topic);

/* What waits for packing, without the last block. Needs the topic's lock. */
uint64_t directory_space_waiting_locked(const struct walrus_topic *topic);

/* Whether blocks that wait for packing will be packed. Their size says nothing yet about the space that they need. */
bool directory_space_expects_packs(const struct walrus_log *log);

/* The space that the topics take in any case, also once their finished blocks are packed. */
uint64_t directory_space_settled_bytes(const struct walrus_log *log, const struct directory_space *space);

/* How far the fullest of a topic's budgets is used, by what the disk has now. */
enum space_level : uint8_t {
    SPACE_WITHIN,
    SPACE_EXCEEDED, /* the packer should hurry */
    SPACE_OVERRUN,  /* by so much that writers must help */
};

/* Needs the topic's lock. */
enum space_level directory_space_level_locked(const struct walrus_topic *topic);

/* The largest block that the topic's budgets allow, or UINT64_MAX. Needs the topic's lock. */
uint64_t directory_space_block_bytes_locked(const struct walrus_topic *topic);

/* Notes that this thread has made a block beyond an overrun budget. The second call reports that once. */
void directory_space_note_overrun(struct walrus_log *log);
bool directory_space_take_overrun(struct walrus_log *log);

#pragma GCC visibility pop

#endif
