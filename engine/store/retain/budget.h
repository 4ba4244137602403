/*
 * budget.h - which blocks go so that the topics below a namespace keep to its total:SIZE (topic/directory_space.h).
 *
 * A *plan* visits all topics of an exceeded budget, and gives some of them a *cut*: the entry at which they should
 * begin. Retention then moves their heads as for any other limit (budget_cut.h), and on a replica
 * walrus_expiry_list() reports them. A change of a topic's place or retention cancels its cut.
 *
 * - The oldest block of the largest *family* goes first. A family is a topic with its rotations, or all partitions of a
 *   topic. So a flood costs a quiet topic nothing, and a name has no gap between its rotations' last blocks.
 * - A topic keeps its last block with entries, and everything from its first unfinished job or dead letter on. One with
 *   the retention `all` or `consumed` keeps everything. All of that still counts.
 * - The blocks that may go keep a quarter of the budget in any case, or else a flood of jobs would erase all logs.
 * - A finished block that waits for packing counts as empty, so nothing goes that would have fitted. The packer hurries
 *   meanwhile, and writers help it if they get too far ahead (api/api_room.c).
 * - A plan frees a little more than it must, so its cost is spread over many blocks.
 */
#ifndef WALRUS_STORE_BUDGET_H
#define WALRUS_STORE_BUDGET_H

#include "store/topic/topic.h"

#pragma GCC visibility push(hidden)

struct budget_errand {
    uint64_t now_ns;     /* of a replica's cluster, for what its topics' other limits free anyway */
    uint64_t room_bytes; /* not 0: the disk lacks so much, and each budget gives way, at most to half of its limit */
};

/* Whether a plan has something to do, without room_bytes. */
bool budget_is_due(struct walrus_log *log);

/* Whether the budgets might make room on a full disk. */
bool budget_may_give_way(const struct walrus_log *log);

/*
 * Plans for all budgets that need it, and on a single log queues the topics with a cut for the janitor. Needs the
 * janitor's round_lock, or on a replica the budgets' listing_lock. Returns the monotonic time at which to plan again
 * even if nothing grows, or UINT64_MAX.
 */
uint64_t budget_plan(struct walrus_log *log, const struct budget_errand *errand);

#pragma GCC visibility pop

#endif
