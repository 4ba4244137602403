/* budget_survey.h - what the topics of one budget take, and which of their blocks may go. budget.h has the rules. */
#ifndef WALRUS_STORE_BUDGET_SURVEY_H
#define WALRUS_STORE_BUDGET_SURVEY_H

#include "store/topic/budget_table.h"

#pragma GCC visibility push(hidden)

struct surveyed_topic {
    struct walrus_topic *topic; /* with a reference */
    uint64_t family;            /* a hash of its name */
    uint64_t bytes;
    uint64_t held_bytes;             /* of those, the finished blocks that may not go */
    enum walrus_budget_state reason; /* for held_bytes */
    uint64_t age_limit_ms;           /* or 0 */
    /* for the plan */
    uint64_t cut_sequence;
    uint64_t cut_ns;
    uint64_t cut_bytes;
};

/* A block that may go, once the earlier ones of its topic have. */
struct spare_block {
    struct surveyed_topic *owner;
    uint64_t bytes;
    uint64_t end_sequence;
    uint64_t end_ns;       /* when the next block began; it never falls within a topic */
    uint64_t family_bytes; /* what its family takes when this block is the oldest one left */
};

struct budget_survey {
    struct surveyed_topic *topics;
    size_t topic_count, topic_capacity;
    struct spare_block *blocks; /* in the order in which they go */
    size_t block_count, block_capacity;
    uint64_t bytes;
    uint64_t spare_bytes;
};

struct survey_terms {
    uint64_t now_ns;     /* as in struct budget_errand */
    bool counts_waiting; /* a block that waits for packing counts with its present size, and may go */
};

/*
 * Leaves out the blocks before each topic's cut. False when out of memory, or if the budget has changed. The survey
 * must be freed in any case.
 */
[[nodiscard]] bool budget_survey_take(struct walrus_log *log, const struct budget_view *view, struct survey_terms terms,
                                      struct budget_survey *survey);
void budget_survey_free(struct budget_survey *survey);

#pragma GCC visibility pop

#endif
